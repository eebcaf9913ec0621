/** When refused handshakes count as a second cluster. */
import { expect, test, vi } from 'vitest';
import { defaults } from '../../../../src/config/config.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { OtherClusters } from '../../../../src/server/node/lifecycle/other-clusters.ts';

const n4 = { nodeId: 'n4' as NodeId, clusterId: 'other' };

function start() {
  const time = { ms: 0 };
  const error = vi.fn();
  const others = new OtherClusters({
    clock: { monotonicMs: () => time.ms },
    logger: { error },
    config: defaults.transport,
  });
  const dial = (times: number, everyMs: number, member = n4): void => {
    for (let count = 0; count < times; count += 1) {
      time.ms += everyMs;
      others.refused(member);
    }
  };
  return { time, error, others, dial };
}

test('a node that keeps dialing is reported until it stops, and logged once a minute', () => {
  const { time, error, others, dial } = start();
  dial(90, 1000);
  expect([others.members(), error.mock.calls.length]).toEqual([[n4], 2]);
  time.ms += 6000;
  expect(others.members()).toBeUndefined();
});

test('the removal notices for a reused machine are no conflict', () => {
  const { error, others, dial } = start();
  dial(10, 30_000);
  expect([others.members(), error.mock.calls]).toEqual([undefined, []]);
});

test('many names take neither much memory nor many lines', () => {
  const { error, others, dial } = start();
  for (let name = 0; name < 100; name += 1) dial(3, 1, { ...n4, nodeId: `x${name}` as NodeId });
  expect([others.members()?.length, error.mock.calls.length]).toEqual([16, 1]);
});
