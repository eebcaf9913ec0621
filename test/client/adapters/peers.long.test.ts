/** The peer ranges end at the tested versions, and the adapters' types fit each of those. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { peers } from '../../../config/client-package/peers.js';
import { packageNames } from './versions.ts';

const ranges = peers as Record<string, string>;
const root = fileURLToPath(new URL('../../..', import.meta.url));
const versionOf = (name: string): string =>
  (JSON.parse(readFileSync(join(root, 'node_modules', name, 'package.json'), 'utf8')) as { version: string }).version;

it.each(Object.keys(ranges))('the range of %s runs from the oldest tested version to the newest major', (peer) => {
  const tested = ((packageNames as Record<string, string[]>)[peer] ?? [peer]).map(versionOf);
  const starts = ranges[peer]!.split(' || ').map((part) => /^\^([\d.]+)$/.exec(part)?.[1]);
  expect(starts[0]).toBe(tested[0]);
  expect(starts.map((start) => parseInt(start!))).toEqual([...new Set(tested.map((version) => parseInt(version)))]);
});

it('compiles with every tested version that has types', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-peers-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'));
  const lines = [
    `import { KeyvFlotilla } from '${root}dist/client/adapters/keyv.js';`,
    `import { FlotillaRateLimitStore } from '${root}dist/client/adapters/express-rate-limit.js';`,
    'declare const cache: KeyvFlotilla, store: FlotillaRateLimitStore;',
    ...packageNames.keyv.map(
      (name, n) => `import Keyv${n} from '${name}'; new Keyv${n}(cache); new Keyv${n}({ store: cache });`,
    ),
    ...packageNames['express-rate-limit'].map(
      (name, n) => `import { rateLimit as limit${n} } from '${name}'; limit${n}({ store });`,
    ),
  ];
  writeFileSync(join(directory, 'types.ts'), lines.join('\n'));
  const options = '--noEmit --strict --skipLibCheck --types node --module esnext --moduleResolution bundler types.ts';
  const compiled = promisify(execFile)(join(root, 'node_modules/.bin/tsc'), options.split(' '), { cwd: directory });
  expect(await compiled.catch((error: unknown) => error)).toMatchObject({ stdout: '', stderr: '' });
});
