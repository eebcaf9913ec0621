/** Between the end of a write and the node's next turn, a replica may be stopped. */
import { expect, test } from 'vitest';
import { DiskAnswers } from '../../../src/node/admission/disk-answers.ts';
import type { Message } from '../../../src/raft/types.ts';
import type { NodeId, PartitionId } from '../../../src/ports/ids.ts';

test('answers leave once, in the next turn, but for those of a replica that was stopped meanwhile', () => {
  const sent: PartitionId[] = [];
  const answers = new DiskAnswers({ send: (_to, partition) => void sent.push(partition) }, () => undefined);
  const stopping = { isStopped: false, partition: 1 as PartitionId };
  const staying = { isStopped: false, partition: 2 as PartitionId };
  const message = { type: 'AppendEntriesResponse' } as Message;
  for (const from of [stopping, staying]) answers.add({ from, to: 'n1' as NodeId, message });
  expect(sent).toEqual([]);
  stopping.isStopped = true;
  answers.drive();
  answers.drive();
  expect(sent).toEqual([2]);
});
