/** The list of quarantined replicas survives restarts. If it is corrupt, no replica may run. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { ReplicaId } from '../../../src/core/raft/types.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import type { QuarantineRecord } from '../../../src/core/ports/storage.ts';
import { StorageCorruption } from '../../../src/storage/corruption.ts';
import { openQuarantineStore } from '../../../src/storage/directory/quarantine-store.ts';

let directory: string;
beforeEach(() => {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), 'flotilla-doubts-'));
});
afterEach(() => fs.rmSync(directory, { recursive: true }));

const recordOf = (partition: number, replicaId: number, isGone = false): QuarantineRecord => ({
  partition: partition as PartitionId,
  replicaId: replicaId as ReplicaId,
  reason: 'a value is corrupt',
  isGone,
});

test('keeps the newest record of each partition across restarts, until it is removed', () => {
  const store = openQuarantineStore(directory);
  expect(store.all()).toEqual([]);
  store.put(recordOf(3, 2));
  store.put(recordOf(4, 1));
  store.put(recordOf(3, 2, true));
  expect(openQuarantineStore(directory).all()).toEqual([recordOf(4, 1), recordOf(3, 2, true)]);
  openQuarantineStore(directory).forget(4 as PartitionId);
  expect(openQuarantineStore(directory).all()).toEqual([recordOf(3, 2, true)]);
});

test('a modified file either reads as written or is reported as corrupt', () => {
  openQuarantineStore(directory).put(recordOf(3, 2));
  const [name = ''] = fs.readdirSync(directory);
  const file = path.join(directory, name);
  const written = fs.readFileSync(file);
  const before = openQuarantineStore(directory).all();
  let found = 0;
  for (let at = 0; at < written.length; at += 1) {
    const turned = Buffer.from(written);
    turned[at]! ^= 1 << (at & 7);
    fs.writeFileSync(file, turned);
    try {
      expect(openQuarantineStore(directory).all()).toEqual(before);
    } catch (error) {
      expect(error).toBeInstanceOf(StorageCorruption);
      found += 1;
    }
  }
  expect(found).toBeGreaterThan(written.length / 2);
  fs.writeFileSync(file, '');
  expect(() => openQuarantineStore(directory)).toThrow(StorageCorruption);
});
