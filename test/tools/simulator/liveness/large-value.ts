/** A value that takes longer than the transport's timeout for silence must still cross a thin link. */
import { keyHash } from '../../../../src/core/kv/key-hash.ts';
import { membersOf } from '../checkers/settled-check.ts';
import { putBytes } from '../workload/client.ts';
import { keyIn } from './service-probe.ts';
import { coreOf, expectToEnd, largeValueBytes, storedBytes, transferMs, type Trouble } from './trouble.ts';

/** The replica may need a snapshot instead, and shares the link with the other partitions and their writes. */
const copiesMax = 8;
const slackMs = 60_000;

export async function checkLargeValueArrives(trouble: Trouble): Promise<void> {
  const { simulation, plan, random, sick } = trouble;
  const { world } = simulation;
  const bytes = largeValueBytes(plan);
  const [partition] = random.shuffle(world.map.partitions.filter(({ id }) => sick?.replica(id) !== undefined));
  if (bytes === 0 || sick === undefined || partition === undefined) return;
  const key = keyIn(simulation, partition.id, '~large');
  const boundMs = slackMs + copiesMax * ((1000 * storedBytes(plan)) / plan.thinBytesPerSecond + transferMs(trouble));
  await expectToEnd(simulation, boundMs, `a value of ${bytes} bytes is not stored`, async () => {
    const isStored = await putBytes({ ...world, random }, random.pick(coreOf(trouble)), key, bytes);
    return isStored ? undefined : `${sick.nodeId} is thin`;
  });
  await expectToEnd(simulation, boundMs, `a value of ${bytes} bytes does not cross a thin link`, () => {
    // A split may have moved the key, and a move may have removed the replica.
    const owner = world.map.partitionOf(keyHash(key));
    const isMember = membersOf(simulation.nodes, owner.id)?.includes(sick.nodeId) ?? true;
    const isMissing = isMember && sick.holds(owner, key) === 'nothing';
    return Promise.resolve(
      isMissing ? `${sick.nodeId} receives ${plan.thinBytesPerSecond} bytes per second` : undefined,
    );
  });
}
