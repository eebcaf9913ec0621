/** One run of a simulated cluster under load and faults. The seed determines everything. */
import { buildWorld, type SimulationOptions } from './build-world.ts';
import { epilogues, finalChecks, recoveryChecks, runChecks } from './final-checks.ts';
import { runUnderLastingFault } from './liveness/liveness.ts';
import { SteadyWriters } from './liveness/steady-writers.ts';
import { runBesideNeighbour } from './neighbours/neighbours.ts';
import { buildReport, type SimulationReport } from './report.ts';
import type { Simulation } from './simulation-parts.ts';
import { Violation } from './violation.ts';
import type { SimNode } from './world/sim-node.ts';

/** A bootstrap round needs the responses of all initial members within a second, and a straggler takes two each way. */
const bootstrapMsMax = 30_000;
/** A fault can affect operations that start up to this long after it. */
const calmAfterMs = 3000;
/** At lower transfer rates, clients add data about as fast as snapshots and splits may read it. */
const keepsUpBytesPerSecondMin = 32 * 1024;

export async function simulate(options: SimulationOptions): Promise<SimulationReport> {
  const simulation = buildWorld(options);
  const { world, workload } = simulation;
  const calm = countCalmOperations(simulation);
  let withoutClientsMs = 0;
  try {
    await bootstrap(simulation);
    withoutClientsMs = await runPrologues(simulation);
    if (!simulation.hasFailed()) await runUnderFaults(simulation);
    await runChecks(simulation, finalChecks);
    const checkedAt = world.scheduler.now();
    await runChecks(simulation, epilogues);
    withoutClientsMs += world.scheduler.now() - checkedAt;
  } catch (error) {
    world.violated(error);
  }
  world.trace.mix(workload.operations.length, world.scheduler.events());
  return buildReport(simulation, calm, withoutClientsMs);
}

async function bootstrap({ world, swarm, nodes, run }: Simulation): Promise<void> {
  const members = nodes.slice(0, swarm.nodes);
  world.scheduler.after(0, () => members.forEach((node) => node.start()));
  const isReady = (node: SimNode): boolean => node.admin()?.readiness().ready ?? false;
  for (let waitedMs = 0; !members.every(isReady); waitedMs += 50) {
    if (waitedMs > bootstrapMsMax) {
      throw new Violation('liveness', `the cluster was not formed and led within ${bootstrapMsMax} ms`);
    }
    await run(50);
  }
}

/** Resolves with the time that they took. */
async function runPrologues({ world: { scheduler }, injector, protocols, hasFailed }: Simulation): Promise<number> {
  const startedAt = scheduler.now();
  for (const protocol of protocols) if (protocol.prepare !== undefined) await protocol.prepare();
  for (const protocol of protocols) {
    if (protocol.prologue === undefined || hasFailed()) continue;
    injector.start(Infinity);
    await protocol.prologue();
  }
  return scheduler.now() - startedAt;
}

/** Resolves once the cluster has recovered from the faults and the clients have stopped. */
async function runUnderFaults(simulation: Simulation): Promise<void> {
  const { world, swarm, injector, workload, watchers, leases, locks, backups, run } = simulation;
  const { transactionClients, rangeClients, groups, baton, metadata, sessions, increments } = simulation;
  const durationMs = swarm.seconds * 1000;
  workload.start();
  if (swarm.neighbours !== undefined) await runBesideNeighbour(simulation);
  injector.start(durationMs);
  if (swarm.watched) watchers.start(swarm);
  if (swarm.leased) leases.start();
  if (swarm.backedUp) backups.start();
  if (swarm.archived) increments.start();
  if (swarm.leased) locks.start();
  if (swarm.transactional) transactionClients.run().catch(world.violated);
  if (swarm.transactional) rangeClients.run().catch(world.violated);
  if (swarm.transactional) groups.run().catch(world.violated);
  if (swarm.transactional) baton.run().catch(world.violated);
  if (swarm.transactional) metadata.run().catch(world.violated);
  if (swarm.expiringSessions) sessions.start();
  for (const protocol of simulation.protocols) protocol.start?.();
  const writers = swarm.plan && new SteadyWriters(simulation, swarm.plan);
  writers?.start();
  await run(durationMs);
  if (swarm.plan !== undefined) await runUnderLastingFault(simulation, swarm.plan);
  writers?.stop();
  for (const protocol of simulation.protocols) protocol.stop?.();
  const clients = [
    sessions,
    groups,
    baton,
    metadata,
    transactionClients,
    rangeClients,
    backups,
    increments,
    leases,
    locks,
    workload,
  ];
  const stopClients = (): void => clients.forEach((client) => client.stop());
  const isSplitting = world.splits?.unfinished({ isPruned: true }) !== undefined;
  const clientsContinue = isSplitting && swarm.snapshotBytesPerSecondMax >= keepsUpBytesPerSecondMin;
  if (!clientsContinue) stopClients();
  watchers.settle();
  if (swarm.plan === undefined) injector.heal();
  await runChecks(simulation, recoveryChecks);
  if (clientsContinue) stopClients();
}

/** The returned counts grow as operations end. */
function countCalmOperations({ workload, injector }: Simulation): SimulationReport['calm'] {
  const calm = { operations: 0, unknown: 0 };
  workload.onSettled = (operation) => {
    if (injector.disturbedWithin(calmAfterMs + (operation.return ?? 0) - operation.call)) return;
    calm.operations += 1;
    if (operation.outcome === 'unknown') calm.unknown += 1;
  };
  return calm;
}
