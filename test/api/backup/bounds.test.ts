/** A small file must not make a reader use much memory or time, and the largest valid files must still open. */
import { gunzipSync, gzipSync } from 'node:zlib';
import { expect, onTestFinished, test, vi } from 'vitest';
import { encodeHeader, type BackupCredentials } from '../../../src/api/backup/format.ts';
import { decodePosition, encodePosition, type PartitionMark } from '../../../src/api/backup/position.ts';
import { openBackup, readBackup } from '../../../src/api/backup/reader.ts';
import { authLimits } from '../../../src/api/limits.ts';
import { partitionsMax } from '../../../src/topology/replication.ts';
import { backupOf, record, sampleHeader } from './support.ts';

const MiB = 1024 * 1024;
const headerLine = encodeHeader(sampleHeader);
const incrementLine = encodeHeader({ ...sampleHeader, position: 'b', since: 'a' });

/** Returns the error, and the texts that were parsed. Vitest parses some of its own meanwhile. */
async function refusalOf(chunks: Iterable<Buffer>): Promise<{ error: unknown; parsed: string[] }> {
  const parse = vi.spyOn(JSON, 'parse');
  onTestFinished(() => parse.mockRestore());
  const error = await openBackup(chunks)
    .then(async ({ batches }) => {
      for await (const _ of batches);
    })
    .catch((cause: unknown) => cause);
  return { error, parsed: parse.mock.calls.map(([text]) => text) };
}

function positionOf(partitions: number): string {
  const large = Number.MAX_SAFE_INTEGER;
  const marks = Array.from({ length: partitions }, (_, partition): PartitionMark => {
    return { partition, hashFrom: 2 ** 32 - 1, generation: 512, index: large, fingerprint: large, logTime: large };
  });
  return encodePosition({ clusterId: sampleHeader.clusterId, takenAtMs: large, marks });
}

test.each([
  ['a wide record', `${headerLine}[`, '{},'],
  ['a wide record of an increment', `${incrementLine}{"a":[`, '0,'],
  ['a deep record', headerLine, '['],
  ['values after a string that ends in a backslash', `${headerLine}["\\\\",`, '[],'],
  ['a wide header', '{"format":"flotilla-backup","a":[', '{},'],
  ['a deep header', '{"format":"flotilla-backup","a":', '{"a":'],
])('%s is refused without being parsed, compressed or not', async (_, start, unit) => {
  const text = Buffer.from(`${start}${unit.repeat(MiB)}\n`);
  for (const file of [text, gzipSync(text, { level: 1 })]) {
    const { error, parsed } = await refusalOf([file]);
    expect(error).toMatchObject({ name: 'BackupError' });
    expect(parsed.some((one) => one.includes(unit.repeat(100)))).toBe(false);
  }
});

test('a wide line is refused before its end has arrived', async () => {
  const chunk = Buffer.from('{},'.repeat(20_000));
  let sentBytes = 0;
  function* endless(): Generator<Buffer> {
    yield Buffer.from(`${headerLine}[`);
    for (; ; sentBytes += chunk.length) yield chunk;
  }
  await expect(readBackup(endless())).rejects.toThrow('line 2 has too many JSON values');
  expect(sentBytes).toBeLessThan(MiB);
});

test('a header that is too deep to be encoded again is refused', async () => {
  const deep = `${'['.repeat(20_000)}${']'.repeat(20_000)}`;
  const line = headerLine.replace('{', `{"archive":${deep},`);
  await expect(openBackup([Buffer.from(line)])).rejects.toMatchObject({ name: 'BackupError' });
});

test('a header with a huge cluster id is refused, because messages quote it', async () => {
  const file = await backupOf([], { clusterId: 'a'.repeat(MiB) });
  await expect(readBackup([file])).rejects.toThrow('its header is not valid');
});

test('a position may name as many partitions as a cluster has, and no more', () => {
  expect(decodePosition(positionOf(partitionsMax))?.marks).toHaveLength(partitionsMax);
  expect(decodePosition(positionOf(partitionsMax + 1))).toBeUndefined();
});

test('the header of the largest cluster is read', async () => {
  const prefixes = Array.from({ length: authLimits.prefixesPerRoleMax }, () => 'YQ==');
  const token = { hash: 'a'.repeat(64), name: '",[{'.repeat(32), createdAt: 1, expiresAt: 0 };
  const roles = Array.from({ length: authLimits.rolesPerTokenMax }, () => 'a');
  const credentials: BackupCredentials = {
    roles: Array.from({ length: authLimits.rolesMax }, () => ({ name: 'a', read: prefixes, write: [] })),
    tokens: Array.from({ length: authLimits.tokensMax }, () => ({ ...token, roles })),
  };
  expect(JSON.stringify(credentials).length).toBeGreaterThan(authLimits.policyBytesMax);
  const revisions = Array.from({ length: partitionsMax }, () => 1);
  const file = await backupOf([], { credentials, revisions, position: positionOf(partitionsMax) });
  expect((await readBackup([file])).header.credentials?.tokens).toHaveLength(authLimits.tokensMax);
});

test('brackets and escaped quotes in a string do not count, wherever a chunk ends', async () => {
  const records = [record('a', '1', { contentType: '\\"[{'.repeat(100) })];
  const bytes = Array.from(gunzipSync(await backupOf(records)), (byte) => Buffer.of(byte));
  expect((await readBackup(bytes)).keys).toBe(1);
});
