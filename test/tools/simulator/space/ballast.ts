/** Large values that are written once, before the faults, and give the partitions unequal sizes. They are in no history. */
import { keyHash } from '../../../../src/core/kv/key-hash.ts';
import { membersOf } from '../checkers/settled-check.ts';
import { expectToEnd } from '../protocols/waiting.ts';
import { Random } from '../random.ts';
import { settledWithinMs } from '../recovery-bounds.ts';
import type { Simulation } from '../simulation-parts.ts';
import type { SpacePlan } from '../swarm-parameters.ts';
import { Violation } from '../violation.ts';
import { pickReady, putBytes, sleep } from '../workload/client.ts';
import { steadyLinks } from '../world/network.ts';

const writers = 4;
const retryMs = 20;
/** Followers apply the last values, and write them to their state. */
const flushedWithinMs = 500;

export async function writeBallast(simulation: Simulation, plan: SpacePlan): Promise<void> {
  const { world, swarm, nodes, run } = simulation;
  const random = new Random(world.seed, 'ballast writers');
  const waiting = ballastKeys(simulation, plan).values();
  const write = async (): Promise<void> => {
    for (const key of waiting) {
      while (!(await putBytes({ ...world, random }, pickReady(random, nodes), key, plan.valueBytes))) {
        await sleep(world.scheduler, retryMs);
      }
    }
  };
  world.network.quality = steadyLinks;
  const written = Promise.all(Array.from({ length: writers }, write)).then(() => undefined);
  await expectToEnd(simulation, written, settledWithinMs, 'the ballast is not written');
  await run(flushedWithinMs);
  world.network.quality = swarm.quality;
}

/** Every replica of a settled cluster stores all of its partition's ballast. */
export function checkBallast(simulation: Simulation): void {
  const { world, swarm, nodes } = simulation;
  const plan = swarm.space;
  if (plan === undefined) return;
  for (const key of ballastKeys(simulation, plan)) {
    const { id } = world.map.partitionOf(keyHash(key));
    const members = membersOf(nodes, id);
    for (const { nodeId, disk } of nodes.filter((node) => members?.includes(node.nodeId))) {
      if ((disk.storedValue(id, key)?.length ?? 0) >= plan.valueBytes) continue;
      throw new Violation('replicas agree', `${nodeId} lacks the value of ${key.toString()}`, id);
    }
  }
}

/** Each equal part of the hash space keeps its own share of the candidates, so that splits do not change the result. */
function ballastKeys({ world, swarm }: Simulation, { values }: SpacePlan): readonly Buffer[] {
  const random = new Random(world.seed, 'ballast');
  const shares = Array.from({ length: swarm.partitions }, () => random.magnitude(0.25, 1));
  const keys: Buffer[] = [];
  for (let number = 0; keys.length < values; number += 1) {
    const key = Buffer.from(`~ballast/${number}`);
    if (random.chance(shares[Math.floor((keyHash(key) / 2 ** 32) * shares.length)] ?? 1)) keys.push(key);
  }
  return keys;
}
