/** Input that would exhaust the memory or take very long is refused after a small part of it has been read. */
import { PassThrough } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { expect, it, onTestFinished, vi } from 'vitest';
import { authLimits } from '../../../src/api/limits.ts';
import { FlotillaError, type Store } from '../../../src/client/connect.ts';
import { checkDump, type CheckedDump } from '../../../src/libraries/import-export/check-dump.ts';
import { ClusterCheck } from '../../../src/libraries/import-export/cluster-check.ts';
import { InputFile } from '../../../src/libraries/import-export/input-file.ts';
import { JsonSplitter } from '../../../src/libraries/import-export/json-splitter.ts';
import type { Rereadable } from '../../../src/libraries/import-export/read-dump.ts';

const mebibyte = 1024 * 1024;
const header = '{"format":"flotilla-export","version":1}\n';

/** A cluster without tokens, and with the default limit for values. */
const store = {
  auth: { whoami: () => Promise.resolve({ required: false }) },
  set: (_key: Buffer, value: Buffer) => {
    const refusal =
      value.length > mebibyte ? { code: 'value_too_large', status: 413 } : { code: 'precondition_failed' };
    return Promise.reject(new FlotillaError({ ...refusal, detail: '', outcome: 'not_applied' } as never));
  },
} as unknown as Store;

async function check(read: Rereadable): Promise<CheckedDump> {
  return checkDump(read, await ClusterCheck.create(store, false), { prefixes: [] });
}

const messagesOf = ({ problems }: CheckedDump): string => problems.map(({ message }) => message).join('\n');

/** Repeats `unit` after `start`, and fails the test once more than `mebibytesMax` are read. */
function endless(start: string, unit: string, mebibytesMax: number): Rereadable {
  const chunk = Buffer.from(unit.repeat(Math.ceil(65_536 / unit.length)));
  return function* () {
    yield Buffer.from(start);
    for (let bytes = 0; bytes < mebibytesMax * mebibyte; bytes += chunk.length) yield chunk;
    throw new Error(`read more than ${mebibytesMax} MiB`);
  };
}

it.each([
  ['a wide array in a record', `${header}{"key":"k","value":[`, '{},', 'too large'],
  ['a wide header', '{"format":"flotilla-backup","revisions":[', '0,', 'too large'],
  ['a record with many fields', '{"key":"k",', '"":"",', 'too large'],
  ['a long number', '{"key":"k","value":"v","ttlMs":', '1', 'too large'],
  ['deep arrays', '{"key":"k","value":"v","ttl":', '[', 'nested too deeply'],
  ['deep objects in an etcd dump', '{"kvs":[{"lease":', '{"a":', 'nested too deeply'],
  ['blank space in a record', '{"key":"k"', ' ', 'too large'],
  ['blank lines', header, '\n', 'no record'],
  ['empty arrays', '', '[]', 'no record'],
  ['bad records', header, '{},', 'no "key"'],
  ['headers', '', header, 'truncated'],
])('refuses %s without end', async (_name, start, unit, cause) => {
  expect(messagesOf(await check(endless(start, unit, 4)))).toContain(cause);
});

it('stops at the first of many records that are far over the limits', async () => {
  const record = `{"key":"k","value":"${'v'.repeat(5 * mebibyte)}"}\n`;
  expect(messagesOf(await check(endless('', record, 8)))).toContain("over the cluster's limits");
});

it('stops soon after the first of many large bad records', async () => {
  const record = `{"key":"k","other":"${'v'.repeat(5 * mebibyte)}"}\n`;
  expect(messagesOf(await check(endless('', record, 32)))).toContain('Unknown field');
});

it('refuses a small gzip file with a huge line', async () => {
  const parts = [`${header}{"key":"k","value":[`, '{},'.repeat(mebibyte), '{}]}\n'].map((text) => gzipSync(text));
  const file = Buffer.concat([parts[0]!, ...Array<Buffer>(24).fill(parts[1]!), parts[2]!]);
  expect(messagesOf(await check(() => [file]))).toContain('too large');
});

it.each([
  [JSON.stringify({ key: 'k'.repeat(70_000), value: '' }), 'longer than any cluster accepts'],
  [JSON.stringify({ key: 'k', value: '', contentType: 't'.repeat(5000) }), 'longer than any cluster accepts'],
  ['{"kvs":[{"key":"YQ==","value":"YQ==","lease":{"toString":0,"valueOf":0}}]}', '"lease" must be a number'],
  ['{"kvs":[],"count":{"toString":0,"valueOf":0}}', '"count" must be a number'],
])('names a field that no cluster could take: %#', async (text, cause) => {
  expect(messagesOf(await check(() => [Buffer.from(text)]))).toContain(cause);
});

it('refuses a pipe before its end, instead of copying all of it', async () => {
  const pipe = new PassThrough();
  const spy = vi.spyOn(process, 'stdin', 'get').mockReturnValue(pipe as never);
  onTestFinished(() => spy.mockRestore());
  pipe.write('y\n'.repeat(100));
  const file = await InputFile.open('-');
  expect(messagesOf(await check(() => file.read()))).toContain('Unknown format');
  await file.close();
  expect(pipe.destroyed).toBe(true);
});

it('reads the widest header of a backup, and an etcd dump with much structure on one line', () => {
  const { tokensMax, rolesPerTokenMax, rolesMax, prefixesPerRoleMax } = authLimits;
  const time = Date.now();
  const token = { hash: '', name: '', roles: Array(rolesPerTokenMax).fill('r'), createdAt: time, expiresAt: time };
  const role = { name: '', read: Array(prefixesPerRoleMax).fill('YQ=='), write: [] };
  const credentials = { tokens: Array(tokensMax).fill(token), roles: Array(rolesMax).fill(role) };
  const wide = JSON.stringify({ revisions: Array(4096).fill(Number.MAX_SAFE_INTEGER), credentials });
  expect([...new JsonSplitter().push(wide)]).toHaveLength(1);
  const kvs = Array(40_000).fill({ key: 'YQ==', create_revision: time, mod_revision: time, version: time });
  expect([...new JsonSplitter().push(JSON.stringify({ kvs }))]).toHaveLength(40_001);
});
