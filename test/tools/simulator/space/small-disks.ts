/**
 * A seed with small disks. Before the faults, ballast gives the partitions enough data that many copies do not fit.
 * During the faults, `../faults/disk/small-disks.ts` keeps the disks small, and no snapshot may use a reserve. They are
 * large again for the final checks, so whatever was blocked must end by itself. Calm rounds then check the exact rules.
 */
import { decodeRecord, metadataPartition } from '../../../../src/cluster/map/records.ts';
import type { StateWrite } from '../../../../src/core/kv/types.ts';
import { ReserveChecker } from '../checkers/reserve-checker.ts';
import { sumCounters } from '../counters.ts';
import {
  checkClusterSettles,
  checkLinearizability,
  checkRemovedDataIsDeleted,
  checkReplicasAgree,
  readEveryKey,
  runChecks,
} from '../final-checks.ts';
import { newestMap } from '../liveness/trouble.ts';
import { Random } from '../random.ts';
import type { Simulation, ProtocolHooks } from '../simulation-parts.ts';
import { checkSplitsFinish } from '../split-checks.ts';
import type { SpacePlan } from '../swarm-parameters.ts';
import { steadyLinks } from '../world/network.ts';
import { checkBallast, writeBallast } from './ballast.ts';
import { CalmRound } from './calm-round.ts';
import { events } from './events.ts';

/** Several passes of an idle controller. */
const rebalancesWithinMs = 3000;

export function smallDiskHooks(simulation: Simulation, plan: SpacePlan): ProtocolHooks {
  const { world, swarm, nodes, hasFailed } = simulation;
  const checker = new ReserveChecker(world, nodes);
  const random = new Random(world.seed, 'calm rounds');
  const rounds: CalmRound[] = [];
  let movedAt = 0;

  /** Without node records, the check of a settled cluster accepts any balance, although a rebalance may follow. */
  const settle = async (): Promise<void> => {
    for (let checkedAt = 0; movedAt >= checkedAt && !hasFailed();) {
      await runChecks(simulation, [checkSplitsFinish, checkClusterSettles, checkRemovedDataIsDeleted]);
      checkedAt = world.scheduler.now();
      await simulation.run(rebalancesWithinMs);
    }
  };

  const epilogue = async (): Promise<void> => {
    // The check of progress has killed some.
    for (const node of nodes) node.start();
    world.network.quality = steadyLinks;
    await settle();
    for (const kind of plan.events) {
      const map = newestMap(simulation);
      if (hasFailed() || map === undefined || rounds.length === plan.rounds) break;
      const event = events[kind]({ simulation, map, random });
      if (event === undefined) continue;
      const round = new CalmRound({ simulation, map, random, plan, checker, kind, event, movedAt: () => movedAt });
      rounds.push(round);
      await round.run();
      await settle();
    }
    await runChecks(simulation, [readEveryKey, checkReplicasAgree, checkLinearizability, checkBallast]);
    world.network.quality = swarm.quality;
  };

  return {
    prepare: () => writeBallast(simulation, plan),
    applied(partition, _state, writes) {
      if (partition === metadataPartition && writes.some(isMove)) movedAt = world.scheduler.now();
    },
    epilogue,
    counters: () => sumCounters(rounds.map(({ counts }) => counts)),
  };
}

function isMove(write: StateWrite): boolean {
  return write.type === 'put' && decodeRecord(write.key, write.record.value)?.type === 'move';
}
