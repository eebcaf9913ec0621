/** A history continues in a parent's or another replica's log only if no change can lie between the two. */
import { expect, test } from 'vitest';
import { ClusterSearch, type ClusterSearchPorts } from '../../../src/server/service/changes/cluster-search.ts';
import type { LogSpan, SearchPage } from '../../../src/server/service/changes/messages.ts';
import { VirtualClock } from '../../cluster/virtual-clock.ts';
import { origin, p1, p2 } from './scripted-ports.ts';

const child = { partition: p2, from: 0, to: 0xffff_ffff, index: 50, revision: 50, start: { generation: 1, index: 3 } };

/** It was split off earlier, and its log begins later. */
const sibling = { ...child, partition: 3, start: { generation: 1, index: 9 } };

const target = { type: 'key', bytes: Buffer.from('k') } as const;
const query = { target, limit: 10, untilMs: undefined, revision: undefined, deadlineAt: 5000, account: undefined };

test.each<[string, number, SearchPage['end'], number, number[]]>([
  ['reaches back to the split', 1, 'start', 0, [p2, p1]],
  ['is compacted after the split', 1, 'compacted', 4, [p2]],
  ['was force-recovered, and may have lost its first entries', 2, 'recovered', 3, [p2]],
])("if the child's log %s", async (_, generation, end, index, expected) => {
  const searched: number[] = [];
  const map = { partitionOf: () => ({ id: p2 }), partition: (id: number) => ({ parent: id === p2 ? p1 : undefined }) };
  const ports: ClusterSearchPorts = {
    map: map as unknown as ClusterSearchPorts['map'],
    clock: new VirtualClock(),
    point: (partition) => {
      const lineage = partition === p1 && { lineage: { revisionBase: 0, children: [sibling, child] } };
      return Promise.resolve({ type: 'point', origin, point: { generation, index: 100 }, ...lineage });
    },
    search: ({ partition }) => {
      searched.push(partition);
      return Promise.resolve({ changes: [], end, position: { index, skip: 0 }, offsetMs: 0, sinceMs: 0 });
    },
    authors: () => Promise.resolve({ tokenIds: [] }),
    spans: () => Promise.resolve([]),
    searchReplica: () => Promise.resolve(undefined),
  };
  await new ClusterSearch(query, ports).run();
  expect(searched).toEqual(expected);
});

/** What a replica says of its log, or undefined if it does not know the call. */
type ScriptedLog = (Partial<LogSpan> & { readonly fails?: true }) | undefined;

test.each<[string, ScriptedLog, ScriptedLog, string[], string[]]>([
  ['the longest log is read', { firstIndex: 20 }, {}, ['n3'], []],
  ['the next one is read if that fails', { firstIndex: 20 }, { fails: true }, ['n3', 'n2'], ['compacted']],
  ['a log that is no longer is not read', { firstIndex: 51 }, { firstIndex: 60 }, [], ['compacted']],
  ['a log that would leave a gap is not read', { appliedIndex: 49 }, { appliedIndex: 50 }, ['n3'], []],
  ['a log of another generation is not read', { generation: 2 }, undefined, [], ['compacted']],
  ['nodes of an earlier release leave the horizon', undefined, undefined, [], ['compacted']],
])("where the leader's log ends, %s", async (_, n2, n3, expected, reasons) => {
  const logs: Record<string, ScriptedLog> = { n1: { firstIndex: 51 }, n2, n3 };
  const searched: string[] = [];
  const replicas = Object.keys(logs).map((nodeId) => ({ nodeId }));
  const map = { partitionOf: () => ({ id: p1 }), partition: () => ({ replicas }) };
  const pageTo = (index: number): SearchPage => {
    const end = index === 0 ? 'start' : 'compacted';
    return { changes: [], end, position: { index, skip: 0 }, offsetMs: 0, sinceMs: 0 };
  };
  const whole = { partition: p1, generation: 1, firstIndex: 1, appliedIndex: 100 };
  const { horizons } = await new ClusterSearch(query, {
    map: map as unknown as ClusterSearchPorts['map'],
    clock: new VirtualClock(),
    point: () => Promise.resolve({ type: 'point', origin, point: { generation: 1, index: 100 } }),
    search: () => Promise.resolve(pageTo(50)),
    authors: () => Promise.resolve({ tokenIds: [] }),
    spans: (nodeId) => Promise.resolve(logs[nodeId] === undefined ? [] : [{ ...whole, ...logs[nodeId] }]),
    searchReplica: (nodeId, { payload }) => {
      searched.push(nodeId);
      expect(payload.position.index).toBe(50);
      const { fails, firstIndex = 1 } = logs[nodeId]!;
      return Promise.resolve(fails ? undefined : pageTo(firstIndex - 1));
    },
  }).run();
  expect([searched, horizons.map(({ reason }) => reason)]).toEqual([expected, reasons]);
});
