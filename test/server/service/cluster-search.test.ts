/** The history of a child's keys continues in its parent's log only if no change can lie between the two. */
import { expect, test } from 'vitest';
import { ClusterSearch, type ClusterSearchPorts } from '../../../src/server/service/changes/cluster-search.ts';
import type { SearchPage } from '../../../src/server/service/changes/messages.ts';
import { VirtualClock } from '../../cluster/virtual-clock.ts';
import { origin, p1, p2 } from './scripted-ports.ts';

const child = { partition: p2, from: 0, to: 0xffff_ffff, index: 50, revision: 50, start: { incarnation: 1, index: 3 } };

/** It was split off earlier, and its log begins later. */
const sibling = { ...child, partition: 3, start: { incarnation: 1, index: 9 } };

test.each<[string, number, SearchPage['end'], number, number[]]>([
  ['reaches back to the split', 1, 'start', 0, [p2, p1]],
  ['is compacted after the split', 1, 'compacted', 4, [p2]],
  ['was force-recovered, and may have lost its first entries', 2, 'recovered', 3, [p2]],
])("if the child's log %s", async (_, incarnation, end, index, expected) => {
  const searched: number[] = [];
  const map = { partitionOf: () => ({ id: p2 }), partition: (id: number) => ({ parent: id === p2 ? p1 : undefined }) };
  const ports: ClusterSearchPorts = {
    map: map as unknown as ClusterSearchPorts['map'],
    clock: new VirtualClock(),
    point: (partition) => {
      const lineage = partition === p1 && { lineage: { revisionBase: 0, children: [sibling, child] } };
      return Promise.resolve({ type: 'point', origin, point: { incarnation, index: 100 }, ...lineage });
    },
    search: ({ partition }) => {
      searched.push(partition);
      return Promise.resolve({ changes: [], end, position: { index, skip: 0 }, offsetMs: 0, sinceMs: 0 });
    },
    authors: () => Promise.resolve({ tokenIds: [] }),
  };
  const target = { type: 'key', bytes: Buffer.from('k') } as const;
  const query = { target, limit: 10, untilMs: undefined, revision: undefined, deadlineAt: 5000, account: undefined };
  await new ClusterSearch(query, ports).run();
  expect(searched).toEqual(expected);
});
