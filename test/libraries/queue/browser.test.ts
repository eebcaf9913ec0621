/** The queue's transitions can run in a browser. */
import { createHash } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import * as fc from 'fast-check';
import { build } from 'rolldown';
import { expect, it } from 'vitest';
import { shardOfId } from '../../../src/libraries/queue/jobs/layout.ts';

it('selects a shard by the first four bits of SHA-256', async () => {
  const agrees = (text: string) => shardOfId(text) === createHash('sha256').update(text).digest().readUInt8() >>> 4;
  for (let length = 0; length < 200; length += 1) expect(agrees('x'.repeat(length)), `${length} bytes`).toBe(true);
  await fc.assert(fc.property(fc.string({ unit: 'binary', maxLength: 400, size: 'max' }), agrees));
});

it('bundles without any part of Node.js', async () => {
  const input = ['admin', 'discovery', 'schedules'].map((name) =>
    fileURLToPath(new URL(`../../../src/libraries/queue/jobs/${name}.ts`, import.meta.url)),
  );
  const { output } = await build({
    input,
    platform: 'browser',
    external: ['croner', /^@noble/],
    write: false,
    logLevel: 'silent',
  });
  const code = output.map((file) => (file.type === 'chunk' ? file.code : '')).join('\n');
  expect(code).toContain('QueueAdmin');
  expect(code.match(/["']node:\w+|\bBuffer\b|\bprocess\.\w+/g)).toBeNull();
});
