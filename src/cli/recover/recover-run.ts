/** Runs `flotilla recover`. Exits with 1 if the recovery is refused, which changes nothing, and 2 on a usage error. */
import { createReadStream, writeFileSync } from 'node:fs';
import { createInterface } from 'node:readline/promises';
import { errorMessage } from '../../base/errors.ts';
import { decide, type ClusterRecoveryPlan } from '../../server/recovery/decide.ts';
import { decodeSurvey, encodeSurvey } from '../../server/recovery/survey-file.ts';
import type { SurvivorInventory } from '../../server/recovery/survey.ts';
import { openSurvivor, type Survivor } from '../../server/recovery/survivor.ts';
import { decisionLines, doneLines, surveyLines, tokenLines, transactionLines } from './lines.ts';
import { readJsonText } from '../terminal/json-input.ts';
import { shortPath, usageExitCode } from '../terminal/report.ts';
import { writingFile } from '../terminal/write-failure.ts';

export interface RecoverFlags {
  readonly data: string;
  readonly lost: readonly string[];
  readonly plan?: string;
  readonly plans?: readonly string[];
  readonly unsafe?: boolean;
  readonly beginEmpty?: boolean;
  readonly clusterNameIs?: string;
}

type NodeIds = Parameters<typeof decide>[1];

const refusedExitCode = 1;

export async function runRecover(flags: RecoverFlags): Promise<void> {
  const plans = await Promise.all((flags.plans ?? []).map(readPlan));
  const bad = plans.flatMap((plan) => (typeof plan === 'string' ? [plan] : []));
  if (bad.length > 0) return refuse(bad, usageExitCode);
  const opened = await openSurvivor(flags.data).catch((error: unknown) => {
    // A corrupt directory cannot be the base of a recovery. The message names the corrupt record.
    if (!(error instanceof Error) || error.name !== 'StorageCorruption') throw error;
    return { type: 'refused', problem: `${shortPath(flags.data)} is corrupt: ${error.message}` } as const;
  });
  if (opened.type === 'refused') return refuse([opened.problem]);
  const { survivor } = opened;
  try {
    await recover(survivor, flags, plans as readonly SurvivorInventory[]);
  } finally {
    await survivor.close();
  }
}

async function recover(survivor: Survivor, flags: RecoverFlags, plans: readonly SurvivorInventory[]): Promise<void> {
  const { survey, unfinished } = survivor;
  const { nodeId, clusterName } = survey;
  say([
    `${nodeId} of the cluster ${clusterName}, in ${shortPath(flags.data)}. Permanently lost: ${flags.lost.join(', ')}.`,
  ]);
  if (unfinished !== undefined) {
    const what = `The recovery started at ${unfinished.at} (decision ${unfinished.decision})`;
    if (flags.plan !== undefined) {
      return refuse([`${what} is incomplete, so no plan was written. Finish it with --unsafe in place of --plan.`]);
    }
    if (flags.unsafe !== true) return say([`${what} is incomplete. Run the command again with --unsafe.`]);
    return say([`${what} is now complete; see ${shortPath(survivor.finish(unfinished))}.`]);
  }
  if (flags.plan !== undefined) {
    writingFile(flags.plan, (path) => writeFileSync(path, encodeSurvey(survey), { mode: 0o600 }));
    const then = `Written to ${flags.plan}. Pass it to --plans on the other survivors. Do not start ${nodeId} meanwhile.`;
    return say(['', ...surveyLines(survey), '', then]);
  }
  const own = plans.find((plan) => plan.nodeId === nodeId);
  if (own !== undefined && encodeSurvey(own) !== encodeSurvey(survey)) {
    return refuse([`${nodeId} has changed since its plan was made: create all plans again, without starting any node`]);
  }
  const surveys = [survey, ...plans.filter((plan) => plan !== own)];
  const decided = decide(surveys, flags.lost as NodeIds);
  if (decided.type === 'refused') return refuse(decided.problems);
  say([
    '',
    ...decisionLines(decided),
    ...transactionLines(decided),
    ...(survivor.requiresTokens ? tokenLines(decided) : []),
  ]);
  if (decided.beginnings.length > 0) await maybeApply(survivor, flags, decided);
}

async function maybeApply(survivor: Survivor, flags: RecoverFlags, decision: ClusterRecoveryPlan): Promise<void> {
  const { nodeId, clusterName } = survivor.survey;
  if (flags.unsafe !== true) return say(['', 'Nothing was done. To recover, run the command again with --unsafe.']);
  if (decision.emptied.length > 0 && flags.beginEmpty !== true) {
    return refuse(['some partitions have no surviving replica: add --begin-empty to recreate them empty']);
  }
  const confirmed = await confirm(clusterName, flags.clusterNameIs);
  if ('refused' in confirmed) return refuse([`${confirmed.refused}. Nothing was done.`]);
  const audit = await survivor.recover(decision, confirmed.how);
  say(['', ...doneLines(decision, nodeId, shortPath(audit))]);
}

export interface Terminal {
  readonly input: NodeJS.ReadableStream & { readonly isTTY?: boolean };
  readonly output: NodeJS.WritableStream;
}

/** Has the operator confirm the cluster's name, at the prompt or with a flag. */
export async function confirm(
  clusterName: string,
  given: string | undefined,
  { input, output }: Terminal = { input: process.stdin, output: process.stdout },
): Promise<{ readonly how: 'typed' | 'option' } | { readonly refused: string }> {
  if (given === undefined && input.isTTY !== true) {
    return { refused: "confirmation needs the cluster's name typed at a terminal, or --cluster-name-is <name>" };
  }
  const name = given ?? (await ask({ input, output }));
  if (name !== clusterName) return { refused: `${JSON.stringify(name)} is not the name of this cluster` };
  return { how: given === undefined ? 'typed' : 'option' };
}

async function ask({ input, output }: Terminal): Promise<string> {
  output.write('\n');
  const lines = createInterface({ input, output });
  // If the input ends without a line, as after Ctrl-D, the name is empty.
  const ended = new Promise<string>((resolve) => lines.once('close', () => resolve('')));
  try {
    return (await Promise.race([lines.question("Type the cluster's name to continue: "), ended])).trim();
  } finally {
    lines.close();
  }
}

/** Returns the survey, or a description of the problem with the file. */
async function readPlan(file: string): Promise<SurvivorInventory | string> {
  try {
    const survey = decodeSurvey(await readJsonText(createReadStream(file)));
    return survey ?? `${file} is not a plan file; create one with flotilla recover --plan`;
  } catch (error) {
    return `${file} can't be read: ${errorMessage(error)}`;
  }
}

function say(lines: readonly string[]): void {
  for (const line of lines) process.stdout.write(`${line}\n`);
}

function refuse(problems: readonly string[], exitCode = refusedExitCode): void {
  for (const problem of problems) process.stderr.write(`flotilla: ${problem}\n`);
  process.exitCode = exitCode;
}
