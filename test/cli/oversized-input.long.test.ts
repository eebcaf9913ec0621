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
  [`flotilla check ${wide}`, 'line 1: it has too many JSON values'],
  [`flotilla recover --data none --lost n2 --plans ${wide}`, 'too many JSON values'],
  ['flotilla cert renew --dir cluster', 'larger than'],
  [`flotilla get k --token-file ${wide}`, 'larger than'],
  [`flotilla get k --ca ${wide}`, 'larger than'],
  ['flotilla queue add q - <deep', 'nested too deeply'],
  [`${endless} head -c 90200000 | flotilla txn`, 'larger than 86 MiB'],
  [`${endless} head -c 90200000 | flotilla check -`, 'larger than 86 MiB'],
  [`(printf '"€'; ${endless} head -c 89000000; printf '"') | flotilla queue add q -`, 'larger than 32 MiB'],
  [`${endless} head -c 70000000 | flotilla put k -`, 'larger than 64 MiB'],
])('%s is refused', async (script, problem) => {
  const { code, stderr } = await run(script);
  expect([code, stderr]).toEqual([2, expect.stringContaining(problem)]);
});

it('chaos does not parse a large file as its totals', async () => {
  const { code, stderr } = await run(`flotilla chaos --totals ${wide}`);
  expect([code, stderr]).toEqual([1, expect.stringContaining('does not contain totals')]);
});

it('a job may have as many values as fit the default size of a value', async () => {
  const data = Array.from({ length: 500_000 }, () => 0);
  write('job', JSON.stringify(data));
  expect(await run('flotilla queue add q - --id many --timeout 30s <job')).toMatchObject({ code: 0 });
  expect((await queue(shell.store, 'q').get('many'))?.data).toHaveLength(data.length);
});

it('the limits of a history apply to each line', async () => {
  const fields = { process: 1, op: 'get', key: 'k', input: null, output: null, call: 0, return: 1, outcome: 'ok' };
  // Together, the fields that the checker does not know would not fit the heap.
  write('history', `${JSON.stringify(fields).slice(0, -1)},"trace":[${'{},'.repeat(100_000)}{}]}\n`.repeat(30));
  const { code, stdout } = await shell.run('export NODE_OPTIONS=--max-old-space-size=96; flotilla check history');
  expect([code, stdout]).toEqual([0, expect.stringContaining('30 operations')]);
});
