/** A transaction in one entry depends on its ranges, and records its failure in the log if they have changed. */
import { expect, test } from 'vitest';
import type { KvRequest } from '../../../../src/cluster/routing/requests.ts';
import { decodeCommand } from '../../../../src/core/kv/command.ts';
import { anyCommand, type Command } from '../../../../src/core/kv/commands/table.ts';
import { attemptOneEntry } from '../../../../src/server/service/transactions/one-entry.ts';
import type { LocalRanges } from '../../../../src/server/service/transactions/ranges.ts';
import { put } from '../../../core/kv/partition.ts';
import { keyThat } from '../../../core/kv/split-partition.ts';
import { p1, scriptedPorts, unknown } from '../scripted-ports.ts';

test('the failure names the key of the lowest hash, so that it is recorded where a retry looks after a split', async () => {
  const lowest = keyThat('stays');
  const then = [keyThat('moves', 'a'), lowest, keyThat('moves', 'z')].map((key) => put(key, 'v'));
  const transaction = { type: 'transaction', compare: [], then, otherwise: [] } as const;
  const commands: Command[] = [];
  const ports = scriptedPorts((request: KvRequest) => {
    if (request.type === 'write') commands.push(decodeCommand(request.body).command);
    return { type: 'conflict', partition: p1, ranges: 'changed' };
  });
  const shares = [{ partition: p1, transaction, positions: { then: [0, 1, 2], otherwise: [] } }];
  const ranges = { condition: { ranges: [] }, count: () => undefined };
  await attemptOneEntry(ports, { shares, dedup: undefined, deadlineAt: Infinity }, ranges);
  expect(anyCommand.keys(commands[1]!).map(String)).toEqual([lowest]);
});

test('the entry depends on every range', async () => {
  const requests: KvRequest[] = [];
  const ports = scriptedPorts((request) => {
    requests.push(request);
    return unknown;
  });
  const transaction = { type: 'transaction', compare: [], then: [put('k', 'v')], otherwise: [] } as const;
  const shares = [{ partition: p1, transaction, positions: { then: [0], otherwise: [] } }];
  const condition = { ranges: ['a', 'b'].map((from) => ({ from: Buffer.from(from), to: undefined })) };
  const ranges = { condition, count: () => undefined } as unknown as LocalRanges;
  await attemptOneEntry(ports, { shares, dedup: undefined, deadlineAt: Infinity }, ranges);
  expect(requests).toMatchObject([{ ifUnchanged: condition }]);
});
