/** A command refuses an input that would exhaust its heap, before it parses it. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { queue } from '../../src/libraries/queue/queue.ts';
import { Shell } from './shell.ts';

const shell = new Shell();
const mebibyte = 1024 * 1024;
const run = (script: string) => shell.run(`export NODE_OPTIONS=--max-old-space-size=512; ${script}`);
const write = (name: string, text: string) => writeFileSync(join(shell.directory, name), text);

beforeAll(() => {
  mkdirSync(join(shell.directory, 'cluster'));
  write('cluster/inventory.json', `{"then":[${'{},'.repeat(24 * mebibyte)}{}]}`);
  write('deep', '['.repeat(mebibyte));
});

const wide = 'cluster/inventory.json';
const endless = String.raw`tr '\0' x </dev/zero |`;

it.each([
  [`flotilla txn ${wide}`, 'too many JSON values'],
  [`flotilla queue add q - <${wide}`, 'too many JSON values'],
  [`flotilla recover --data none --lost n2 --plans ${wide}`, 'too many JSON values'],
  ['flotilla cert renew --dir cluster', 'larger than'],
  [`flotilla get k --token-file ${wide}`, 'larger than'],
  [`flotilla get k --ca ${wide}`, 'larger than'],
  ['flotilla queue add q - <deep', 'nested too deeply'],
  [`${endless} head -c 90200000 | flotilla txn`, 'larger than 86 MiB'],
  [`(printf '"€'; ${endless} head -c 89000000; printf '"') | flotilla queue add q -`, 'larger than 32 MiB'],
  [`${endless} head -c 70000000 | flotilla put k -`, 'larger than 64 MiB'],
])('%s is refused', async (script, problem) => {
  const { code, stderr } = await run(script);
  expect([code, stderr]).toEqual([2, expect.stringContaining(problem)]);
});

it('a job may have as many values as fit the default size of a value', async () => {
  const data = Array.from({ length: 500_000 }, () => 0);
  write('job', JSON.stringify(data));
  expect(await run('flotilla queue add q - --id many --timeout 30s <job')).toMatchObject({ code: 0 });
  expect((await queue(shell.store, 'q').get('many'))?.data).toHaveLength(data.length);
});
