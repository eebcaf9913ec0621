/** When the status says that a node may fail, any one is killed, and every partition must go on serving. */
import type { SimNode } from '../world/sim-node.ts';
import { call } from '../workload/client.ts';
import type { ServiceProbe } from './service-probe.ts';
import { coreOf, expectToEnd, settle, type Trouble } from './trouble.ts';

/** Each round asks another random node, and kills at most one. */
const rounds = 4;
const pauseMsMax = 3000;
const statusMsMax = 15_000;

export async function checkAnyNodeMayFail(trouble: Trouble, probe: ServiceProbe): Promise<void> {
  const { simulation, random, sick } = trouble;
  const { world, hasFailed, run } = simulation;
  const { situation } = probe;
  for (let round = 0; round < rounds && !hasFailed(); round += 1) {
    await run(random.between(0, pauseMsMax));
    const asked = random.pick([...coreOf(trouble), ...(sick === undefined ? [] : [sick])]);
    const victim = await settle(simulation, killIfAllowed(trouble, asked));
    if (victim === undefined) continue;
    const killedAt = world.scheduler.now();
    probe.situation = `${situation} and ${victim.nodeId} is killed, although ${asked.nodeId} said that a node may fail`;
    probe.allowsSnapshots = false;
    // The probe itself fails the run if a partition takes too long.
    await expectToEnd(simulation, Infinity, probe.situation, () =>
      Promise.resolve(probe.haveAllServedSince(killedAt) ? undefined : 'a partition has not served yet'),
    );
    probe.situation = situation;
    probe.allowsSnapshots = true;
    victim.start();
  }
}

async function killIfAllowed(trouble: Trouble, node: SimNode): Promise<SimNode | undefined> {
  const { simulation, random } = trouble;
  const { world } = simulation;
  const admin = node.admin();
  if (admin === undefined) return undefined;
  const status = await call({ ...world, random }, { node, waitMs: statusMsMax, run: () => admin.clusterStatus() });
  if (status?.survival === undefined) return undefined;
  const { nodes, summary } = status.survival;
  world.trace.note(() => `${node.nodeId} says: ${summary}`);
  if (nodes < 1) return undefined;
  const victim = random.pick(coreOf(trouble));
  victim.kill();
  return victim;
}
