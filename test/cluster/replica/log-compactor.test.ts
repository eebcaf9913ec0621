import { expect, test, vi } from 'vitest';
import { LogCompactor } from '../../../src/cluster/replica/log-compactor.ts';
import { LogSizes } from '../../../src/cluster/replica/log-sizes.ts';
import { defaults } from '../../../src/config/config.ts';
import { MiB } from '../../../src/config/declaration.ts';
import type { LogIndex, RaftStatus } from '../../../src/core/raft/types.ts';
import { p1 } from '../../storage/building.ts';

test.each([
  ['an open partition retains what its limits allow', true, [], 100, []],
  ['a child that is being filled retains 16 MiB', false, [], 100, [[84]]],
  ['a child retains the entries whose effects are not durable', false, [], 40, [[40]]],
  ['a child retains more for a lagging follower', false, [{ matchIndex: 50, recentlyActive: true }], 100, [[50]]],
])('%s', (_, isOpen, progress, durableAppliedIndex, calls) => {
  const compact = vi.fn<() => void>();
  new LogCompactor({
    partition: p1,
    log: new LogSizes({ firstIndex: 1 as LogIndex, lastIndex: 100 as LogIndex, bytes: 100 * MiB }),
    catchUp: { heldIndex: undefined },
    raft: { compact, status: () => ({ progress }) as unknown as RaftStatus },
    storage: { durableAppliedIndex: () => durableAppliedIndex as LogIndex, reclaimLog: () => undefined },
    pinnedIndex: () => undefined,
    limits: { ...defaults.raft, logKeepBytes: 192 * MiB, logBytesMax: 256 * MiB },
    range: () => ({ isOpen }),
  }).compactIfDue();
  expect(compact.mock.calls).toEqual(calls);
});
