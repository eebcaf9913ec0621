/** `npm run sim` and `npm run mutants`: runs the deterministic simulator. */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { pairsInAll, runCampaign, type Campaign, type CampaignOptions, type Failure } from '../simulator/campaign.ts';
import { counterLabels, counters, type Happened } from '../simulator/counters.ts';
import { coverageText } from '../simulator/coverage/coverage-text.ts';
import { addSample } from '../simulator/coverage/coverage.ts';
import { loadMeasuredSimulator } from '../simulator/coverage/measured-simulator.ts';
import type { ModuleCoverage } from '../simulator/coverage/module-coverage.ts';
import { describeChoices } from '../simulator/choices.ts';
import { faultKinds, type FaultKind } from '../simulator/faults/faults.ts';
import { lastingKinds, type LastingKind } from '../simulator/liveness/lasting-faults.ts';
import { minimize } from '../simulator/minimize.ts';
import { loadSimulate } from '../simulator/mutants/load.ts';
import { seededBugs, simulatedBugs, type SeededBug } from '../simulator/mutants/mutants.ts';
import { BrokenMutantError, isCrash } from '../simulator/mutants/patch.ts';
import { suitsBug } from '../simulator/mutants/seed-filters.ts';
import { loadNames, type LoadName } from '../simulator/neighbours/loads.ts';
import { roundTripMs } from '../simulator/neighbours/neighbours.ts';
import type { SimulationReport } from '../simulator/report.ts';
import type { Swarm } from '../simulator/swarm.ts';
import { packageRoot, version } from '../../../src/base/version.ts';

export interface SimFlags {
  readonly seed?: number;
  readonly seeds?: number;
  readonly from?: number;
  readonly minutes?: number;
  readonly trace?: boolean;
  readonly minimize?: boolean;
  readonly coverage?: boolean;
  readonly bug?: SeededBug;
  readonly seconds?: number;
  readonly clients?: number;
  readonly nodes?: number;
  readonly partitions?: number;
  readonly faults?: readonly FaultKind[];
  readonly transactions?: boolean;
  readonly coldReads?: boolean;
  readonly zoned?: boolean;
  readonly increments?: boolean;
  readonly splits?: boolean;
  readonly liveness?: LastingKind | 'any';
  readonly neighbours?: LoadName | 'any';
  readonly workers?: number;
}

/** The flags as typed, before the names of bugs and faults are validated. */
export type RawSimFlags = Omit<SimFlags, 'bug' | 'faults' | 'liveness' | 'neighbours'> & {
  readonly bug?: string;
  readonly faults?: string;
  readonly liveness?: string | true;
  readonly neighbours?: string | true;
};

export function parseSimFlags({
  bug,
  faults,
  liveness,
  neighbours,
  ...others
}: RawSimFlags): { type: 'ok'; flags: SimFlags } | { type: 'bad'; problem: string } {
  const knownBug = seededBugs.find((name) => name === bug);
  if (bug !== undefined && knownBug === undefined) {
    return { type: 'bad', problem: `unknown bug ${JSON.stringify(bug)}; choose from ${seededBugs.join(', ')}` };
  }
  if (bug !== undefined && others.coverage === true) {
    return { type: 'bad', problem: '--coverage and --bug cannot be used together, because a bug changes the code' };
  }
  const names = faults?.split(',').map((name) => name.trim());
  const knownFaults = names?.flatMap((name) => faultKinds.find((kind) => kind === name) ?? []);
  if (names !== undefined && knownFaults?.length !== names.length) {
    return { type: 'bad', problem: `unknown fault in --faults; choose from ${faultKinds.join(', ')}` };
  }
  const lasting = liveness === true ? 'any' : lastingKinds.find((kind) => kind === liveness);
  if (liveness !== undefined && lasting === undefined) {
    return { type: 'bad', problem: `unknown fault in --liveness; choose from ${lastingKinds.join(', ')}` };
  }
  const load = neighbours === true ? 'any' : loadNames.find((name) => name === neighbours);
  if (neighbours !== undefined && load === undefined) {
    return { type: 'bad', problem: `unknown load in --neighbours; choose from ${loadNames.join(', ')}` };
  }
  return {
    type: 'ok',
    flags: {
      ...others,
      ...(knownBug === undefined ? {} : { bug: knownBug }),
      ...(knownFaults === undefined ? {} : { faults: knownFaults }),
      ...(lasting === undefined ? {} : { liveness: lasting }),
      ...(load === undefined ? {} : { neighbours: load }),
    },
  };
}

const seedsByDefault = 200;
const neighbourSeedsByDefault = 20;
const noViolations = 'no violations found';
const progressEveryMs = 5000;
const seedsPerCommit = 100_000;
/** There is no time limit, so that the result does not depend on the machine. */
const mutantSeedsMax = 400;
/** Differs from 1, which a script that passes `--bug` takes for a caught bug. */
const brokenMutantExitCode = 70;

/** Exits with code 1 on a violation. */
export async function runSim(flags: SimFlags): Promise<void> {
  try {
    await (flags.seed === undefined ? runSeeds(flags) : runSeed(flags.seed, flags));
  } catch (error) {
    if (!isBrokenMutant(error)) throw error;
    process.stderr.write(`flotilla: the patch of ${flags.bug} is broken: ${error.message}\n`);
    process.exitCode = brokenMutantExitCode;
  }
}

async function runSeed(seed: number, flags: SimFlags): Promise<void> {
  const modules = await modulesToMeasure(flags);
  const measured = modules && (await loadMeasuredSimulator());
  const simulate = measured?.simulate ?? (await loadSimulate(flags.bug));
  const swarm = swarmOf(flags);
  const startedAt = performance.now();
  const report = await simulate({ seed, swarm, ...(flags.trace === true ? { print: say } : {}) });
  if (flags.neighbours === undefined) printReport(report, performance.now() - startedAt);
  else say(neighboursLine(report));
  if (modules !== undefined && measured !== undefined) {
    addSample(modules, await measured.takeSample());
    printCoverage(modules);
  }
  if (report.violation === undefined) return flags.neighbours === undefined ? undefined : say(noViolations);
  if (flags.bug !== undefined) rejectCrash({ seed, violation: report.violation });
  process.exitCode = 1;
  printViolation(report.violation, commandFor(seed, flags));
  if (flags.minimize !== true) return;
  say('searching for a shorter run with the same failure...');
  const shorter = await minimize(simulate, { seed, swarm }, report, (description) => say(`  ${description}`));
  say(`replay: ${commandFor(seed, { ...flags, ...shorter })}`);
}

async function runSeeds(flags: SimFlags): Promise<void> {
  const modules = await modulesToMeasure(flags);
  const firstSeed = flags.from ?? defaultFirstSeed();
  // With a neighbour, each seed has a line, so by default one worker runs them in order.
  const listsSeeds = flags.neighbours !== undefined;
  const { workers = listsSeeds ? 1 : undefined } = flags;
  const seedsMax = listsSeeds ? neighbourSeedsByDefault : seedsByDefault;
  if (!listsSeeds) say(`starting at seed ${firstSeed}, ${buildName()}`);
  let printedAt = performance.now();
  const campaign = await runCampaign({
    firstSeed,
    seedsMax: flags.seeds ?? (flags.minutes === undefined ? seedsMax : Infinity),
    realMsMax: flags.minutes === undefined ? Infinity : flags.minutes * 60_000,
    swarm: swarmOf(flags),
    ...(flags.bug === undefined ? {} : { bug: flags.bug }),
    ...(workers === undefined ? {} : { workers }),
    measuresCoverage: modules !== undefined,
    onFinished: (soFar, finished) => {
      const { coverage } = finished;
      if (modules !== undefined && coverage !== undefined) addSample(modules, coverage);
      if (listsSeeds) return say(neighboursLine(finished));
      if (performance.now() - printedAt < progressEveryMs) return;
      printedAt = performance.now();
      say(progress(soFar));
    },
  });
  if (!listsSeeds) printSummary(campaign);
  if (campaign.failure === undefined) say(noViolations);
  if (modules !== undefined) printCoverage(modules);
  const { failure } = campaign;
  if (failure === undefined) return;
  if (flags.bug !== undefined) rejectCrash(failure);
  process.exitCode = 1;
  printViolation(failure.violation, commandFor(failure.seed, flags));
}

/** Runs each seeded bug on this commit's seeds until it is caught. Exits with code 1 if one is missed. */
export async function runMutants(flags: {
  readonly only?: SeededBug | undefined;
  readonly from?: number;
  readonly workers?: number;
}): Promise<void> {
  const bugs = flags.only === undefined ? simulatedBugs : [flags.only];
  const firstSeed = flags.from ?? defaultFirstSeed();
  say(`starting at seed ${firstSeed}, ${buildName()}, at most ${mutantSeedsMax} runs per bug`);
  // Most bugs are caught in their first run, so the workers take different bugs rather than different seeds.
  const threads = flags.workers ?? availableParallelism();
  const lanes = Math.min(threads, bugs.length);
  const remaining = bugs.values();
  let caught = 0;
  const work = async (): Promise<void> => {
    for (const bug of remaining) {
      if (await catchMutant(bug, { firstSeed, workers: Math.floor(threads / lanes) })) caught += 1;
    }
  };
  await Promise.all(Array.from({ length: lanes }, work));
  say(`${caught} of ${bugs.length} caught`);
  if (caught < bugs.length) process.exitCode = 1;
}

/** Prints one line about the bug, and returns whether it was caught. */
async function catchMutant(bug: SeededBug, options: Pick<CampaignOptions, 'firstSeed' | 'workers'>): Promise<boolean> {
  const name = bug.padEnd(34);
  try {
    const limits = { seedsMax: mutantSeedsMax, realMsMax: Infinity, selects: (swarm: Swarm) => suitsBug(bug, swarm) };
    const { failure, runs, idle, realMs } = await runCampaign({ ...options, ...limits, bug });
    const time = `${(realMs / 1000).toFixed(1)} s`;
    if (failure === undefined) {
      say(`MISSED  ${name} ${runs + idle} runs, ${time}`);
      return false;
    }
    rejectCrash(failure);
    const { rule, message } = failure.violation;
    const seed = `seed ${failure.seed} (attempt ${runs + idle})`;
    say(`caught  ${name} ${rule.padEnd(20)} ${seed}, ${time}: ${message.split('\n', 1)[0]}`);
    return true;
  } catch (error) {
    if (!isBrokenMutant(error)) throw error;
    say(`BROKEN  ${name} ${error.message}`);
    return false;
  }
}

async function modulesToMeasure(flags: SimFlags): Promise<readonly ModuleCoverage[] | undefined> {
  if (flags.coverage !== true) return undefined;
  // This loads the TypeScript compiler, which other runs do not need.
  return (await import('../simulator/coverage/sources.ts')).readMeasuredModules(packageRoot());
}

function rejectCrash({ seed, violation: { rule, message } }: Failure): void {
  if (isCrash(rule)) throw new BrokenMutantError(`seed ${seed} crashed with ${rule}: ${message}`);
}

/** An error from a worker thread keeps its name but loses its class. */
function isBrokenMutant(error: unknown): error is Error {
  return error instanceof Error && error.name === BrokenMutantError.name;
}

function swarmOf(flags: SimFlags): Partial<Swarm> {
  return {
    ...(flags.seconds === undefined ? {} : { seconds: flags.seconds }),
    ...(flags.clients === undefined ? {} : { clients: flags.clients }),
    ...(flags.nodes === undefined ? {} : { nodes: flags.nodes, replicationFactor: flags.nodes < 3 ? 1 : 3 }),
    ...(flags.partitions === undefined ? {} : { partitions: flags.partitions }),
    ...(flags.faults === undefined ? {} : { faults: flags.faults }),
    ...(flags.transactions === true ? { transactional: true } : {}),
    ...(flags.increments === true ? { archived: true } : {}),
    ...(flags.coldReads === true ? { coldReads: true } : {}),
    ...(flags.zoned === true ? { zoned: true } : {}),
    ...(flags.splits === undefined ? {} : { splits: flags.splits }),
    ...(flags.liveness === undefined ? {} : { liveness: flags.liveness }),
    ...(flags.neighbours === undefined ? {} : { neighbours: flags.neighbours }),
  };
}

function commandFor(seed: number, flags: { readonly [Name in keyof SimFlags]?: SimFlags[Name] | undefined }): string {
  const options = Object.entries({
    bug: flags.bug,
    seconds: flags.seconds,
    clients: flags.clients,
    nodes: flags.nodes,
    partitions: flags.partitions,
    faults: flags.faults?.map((kind) => `"${kind}"`).join(','),
  }).flatMap(([name, value]) => (value === undefined ? [] : [`--${name} ${value}`]));
  if (flags.transactions === true) options.push('--transactions');
  if (flags.increments === true) options.push('--increments');
  if (flags.coldReads === true) options.push('--cold-reads');
  if (flags.zoned === true) options.push('--zoned');
  if (flags.splits !== undefined) options.push(flags.splits ? '--splits' : '--no-splits');
  if (flags.liveness !== undefined)
    options.push(flags.liveness === 'any' ? '--liveness' : `--liveness ${flags.liveness}`);
  if (flags.neighbours !== undefined)
    options.push(flags.neighbours === 'any' ? '--neighbours' : `--neighbours ${flags.neighbours}`);
  return ['npm run sim --', `--seed ${seed}`, ...options].join(' ');
}

function printReport(report: SimulationReport, realMs: number): void {
  const { swarm, simulatedMs, calm } = report;
  say(
    `${swarm.nodes} nodes, replication factor ${swarm.replicationFactor}, ${swarm.partitions} partitions, ${swarm.clients} clients, ` +
      `${swarm.hotKeys} hot keys${swarm.leaders === 'together' ? ', leaders together' : ''}`,
  );
  say(
    `${(simulatedMs / 1000).toFixed(1)} simulated s in ${(realMs / 1000).toFixed(2)} s (${Math.round(simulatedMs / realMs)}x real time), ` +
      `${report.events} events, ${report.messages} messages`,
  );
  say(
    `${report.operations} operations, ${report.failed} failed, ${report.unknown} unknown (${calm.unknown} of ${calm.operations} in fault-free periods); ` +
      `${report.entries} entries committed, ${report.elections} elections, ${report.starts} starts, ${report.quarantined} nodes quarantined`,
  );
  say(happenedList(report.happened));
  say(`faults: ${faultList(report.faults)}`);
  say(`world: ${describeChoices(swarm)}`);
  if (swarm.plan !== undefined) say(`lasting fault: ${swarm.plan.lasting}`);
  say(`trace ${report.traceHash}`);
}

function neighboursLine({ seed, swarm, neighbours }: Pick<SimulationReport, 'seed' | 'swarm' | 'neighbours'>): string {
  const { loadMs, succeeded, failed, slowestMs } = neighbours;
  return (
    `seed ${seed}: ${swarm.load?.name} by ${swarm.load?.callers}, ${swarm.partitions} partitions, ${Number(roundTripMs(swarm).toFixed(1))} ms apart; ` +
    `${succeeded} calls and ${failed} retries in ${loadMs} ms; the neighbour waited up to ${slowestMs} ms`
  );
}

function progress(campaign: Campaign): string {
  const { runs, simulatedMs, operations, realMs } = campaign;
  return `${runs} runs, ${hours(simulatedMs)} simulated, ${operations} operations, ${(realMs / 1000).toFixed(0)} s`;
}

function printSummary(campaign: Campaign): void {
  const { runs, idle, simulatedMs, workedMs, operations, unknown, elections, starts, quarantined } = campaign;
  say(
    `${runs} runs (and ${idle} with too little activity to count), ${hours(simulatedMs)} simulated in ${(campaign.realMs / 1000).toFixed(0)} s`,
  );
  say(`${Math.round(simulatedMs / workedMs)} simulated seconds per second per core`);
  say(
    `${operations} operations (${((100 * unknown) / Math.max(1, operations)).toFixed(1)}% unknown), ${elections} elections, ${starts} starts, ${quarantined} nodes quarantined`,
  );
  say(happenedList(campaign.happened));
  say(`faults: ${faultList(campaign.faults)}`);
  say(`fault pairs covered: ${campaign.pairs.size} of ${pairsInAll}`);
}

function printCoverage(modules: readonly ModuleCoverage[]): void {
  say(['', ...coverageText(modules)].join('\n'));
}

function printViolation(
  violation: { readonly rule: string; readonly message: string; readonly stack?: string },
  replay: string,
): void {
  say(`\nVIOLATION (${violation.rule}): ${violation.message}`);
  if (violation.stack !== undefined && violation.rule !== 'linearizability') say(violation.stack);
  say(buildName());
  say(`replay: ${replay}`);
}

function happenedList(happened: Happened): string {
  return `groups: ${counters.map((counter) => `${happened[counter]} ${counterLabels[counter]}`).join(', ')}`;
}

function faultList(faults: ReadonlyMap<FaultKind, number>): string {
  const happened = faultKinds.filter((kind) => faults.has(kind));
  return happened.map((kind) => `${kind} ${faults.get(kind)}`).join(', ') || 'none';
}

function hours(ms: number): string {
  return ms < 3_600_000 ? `${(ms / 60_000).toFixed(1)} min` : `${(ms / 3_600_000).toFixed(1)} h`;
}

/** Each commit or release explores different seeds, and the same ones on every machine. */
function defaultFirstSeed(): number {
  const hash = checkoutCommit() ?? createHash('sha256').update(version()).digest('hex');
  return (Number.parseInt(hash.slice(0, 8), 16) || 1) * seedsPerCommit;
}

/** A seed replays only on the code that ran it. */
function buildName(): string {
  const commit = checkoutCommit();
  return commit === undefined ? `version ${version()}` : `commit ${commit}`;
}

/** Undefined in a copy of the sources without their history. */
function checkoutCommit(): string | undefined {
  const { stdout, status } = spawnSync('git', ['rev-parse', 'HEAD'], { cwd: packageRoot(), encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}
