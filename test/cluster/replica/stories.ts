/** Scenarios that several tests share. */
import type { Operation } from '../../../src/core/kv/commands/operation.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { upper, whole } from '../../core/kv/split-partition.ts';
import type { World } from './world.ts';

/**
 * n1 commits `a` = two with n2, and dies before a follower learns of the commit. n2 leads next, and only its
 * heartbeats reach n3, not its entries. Returns n3's state one second later.
 */
export async function staleUnderUnknowingLeader(
  world: World,
): Promise<{ readonly value: string | undefined; readonly stalenessMs: number }> {
  world.put('n1', 'a', 'one');
  await world.ticks(10);
  const { commitIndex } = world.node('n1').status();
  world.isLost = ({ from, to, message }) =>
    (to === 'n3' && message.type === 'AppendEntriesRequest') ||
    (from === 'n1' && 'leaderCommit' in message && message.leaderCommit > commitIndex);
  const { outcomes } = world.put('n1', 'a', 'two');
  await world.settle();
  if (outcomes[0]?.type !== 'done') throw new Error(`not committed: ${JSON.stringify(outcomes)}`);
  world.cut.add('n1' as NodeId);
  await world.elect('n2');
  if (world.node('n2').status().commitIndex !== commitIndex) throw new Error('n2 knows what n1 has committed');
  await world.ticks(20);
  const found = world.node('n3').staleRead(Buffer.from('a'));
  if (found === undefined) throw new Error('n3 has nothing');
  const { record, stalenessMs } = found;
  return { value: record && Buffer.from(record.value).toString(), stalenessMs };
}

/** n1 prepares these writes for a transaction of another partition. The returned function commits them. */
export function prepared(world: World, ...then: readonly Operation[]): Promise<() => Promise<void>> {
  return preparedAs(world, 7, ...then);
}

/** Like `prepared`, for the transaction at this position of its home. */
export async function preparedAs(
  world: World,
  position: number,
  ...then: readonly Operation[]
): Promise<() => Promise<void>> {
  const id = { home: 2, revision: position };
  const share = { type: 'transaction', compare: [], then, otherwise: [] } as const;
  const options = { timeoutMs: 60_000, readBytesMax: 1000, waits: true, failsEarly: false, request: undefined };
  world.propose('n1', { type: 'two_phase', step: 'prepare', id, share, ...options });
  await world.settle();
  const revision = world.node('n1').machineState().appliedIndex;
  return () => {
    world.propose('n1', { type: 'two_phase', step: 'finish', id, revision, branch: 'then' });
    return world.settle();
  };
}

/** n1 gives the upper half of its hashes to partition 2, which needs no load to open. */
export async function narrow(world: World): Promise<void> {
  world.propose('n1', { type: 'split', step: 'begin', range: whole });
  await world.settle();
  const attempt = world.node('n1').machineState().appliedIndex;
  const child = { partition: 2, ...upper, index: attempt + 1, revision: 0, start: { generation: 1, index: 0 } };
  world.propose('n1', { type: 'split', step: 'narrow', attempt, loads: 0, child, keys: 0, bytes: 0 });
  await world.settle();
}

/**
 * n1 leads, and overwrites "a" while n3 is cut off. The `restarted` nodes are then down for ten seconds, which the log time
 * of the next term lacks. For half a second, n3 gets the heartbeats of that term, but no entries.
 */
export async function lagBehindRestartedVoters(world: World, restarted: readonly string[]): Promise<void> {
  world.put('n1', 'a', 'one');
  await world.ticks(10);
  world.cut.add('n3' as NodeId);
  world.put('n1', 'a', 'two');
  await world.ticks(2);
  for (const name of restarted) await world.kill(name);
  await world.ticks(200);
  for (const name of restarted) world.host(name as NodeId);
  await world.elect('n1');
  world.cut.clear();
  world.isLost = ({ to, message }) => to === 'n3' && message.type === 'AppendEntriesRequest';
  await world.ticks(10);
}
