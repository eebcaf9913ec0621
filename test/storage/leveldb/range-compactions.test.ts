import fs from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { indexKey, nodePartition, RecordKind, valueKey } from '../../../src/storage/format/keys.ts';
import { openLevelDatabase } from '../../../src/storage/leveldb/level-database.ts';
import { bytes, p1 } from '../building.ts';
import { testConfig } from '../config.ts';
import { temporaryDirectory } from '../directories.ts';

test('the compaction of a range does not start again for every table that is flushed meanwhile', async () => {
  const directory = temporaryDirectory();
  const database = await openLevelDatabase({
    directory,
    config: { ...testConfig, writeBufferBytes: 64 * 1024, sync: false },
    mayCreate: true,
    after: () => () => undefined,
    onFailure: (error) => expect.unreachable(String(error)),
  });
  let batches = 0;
  const write = (): Promise<void> => {
    const batch = database.batch();
    batches += 1;
    for (let key = 0; key < 100; key += 1) batch.put(valueKey(p1, 0, bytes(`${key}/${batches}`)), Buffer.alloc(1000));
    batch.put(indexKey(nodePartition, RecordKind.stateHeaders, 0), Buffer.alloc(1));
    return batch.write();
  };
  try {
    for (let left = 60; left > 0; left -= 1) await write();
    const compaction = database.compactRange(valueKey(p1, 0, bytes('4')), valueKey(p1, 0, bytes('5')));
    for (let left = 60; left > 0; left -= 1) await write();
    await compaction;
    // One repetition, and a last look that finds nothing.
    const attempts = fs.readFileSync(path.join(directory, 'LOG'), 'latin1').match(/Manual compaction at level-0/g);
    expect(attempts?.length).toBeLessThanOrEqual(3);
  } finally {
    await database.close();
    fs.rmSync(directory, { recursive: true });
  }
});
