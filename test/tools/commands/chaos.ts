/** `npm run chaos`: injects faults into real node processes. */
import { errorMessage } from '../../../src/base/errors.ts';
import { faultKinds, type FaultKind } from '../chaos/faults.ts';
import { leadersTogether, run } from '../chaos/run.ts';
import { tableOf } from '../chaos/table.ts';
import { added, noTotals, readTotals, writeTotals, type Totals } from '../chaos/totals.ts';
import { writingFile } from '../../../src/cli/terminal/write-failure.ts';

export interface ChaosFlags {
  readonly minutes: number;
  readonly seed: number;
  readonly nodes: number;
  readonly partitions: number;
  readonly leaders: 'spread' | 'together';
  readonly rate: number;
  readonly secure?: boolean;
  readonly splits?: boolean;
  readonly kinds: readonly FaultKind[];
  /** The file that accumulates results across runs. */
  readonly totals?: string;
}

/** Each run has one cluster and one history, and a longer history takes more memory to check. */
const runSecondsMax = 300;

export function parseFaultKinds(
  text: string | undefined,
): { readonly kinds: readonly FaultKind[] } | { readonly problem: string } {
  if (text === undefined) return { kinds: faultKinds };
  const names = text.split(',').map((name) => name.trim());
  const kinds = names.flatMap((name) => faultKinds.find((kind) => kind === name) ?? []);
  return kinds.length === names.length
    ? { kinds }
    : { problem: `unknown fault in --faults; choose from ${faultKinds.join(', ')}` };
}

/** Exits with code 1 if a guarantee was violated or the cluster did not recover. */
export async function runChaos(flags: ChaosFlags): Promise<void> {
  let totals = flags.totals === undefined ? noTotals : earlierTotals(flags.totals);
  if (totals === undefined) return;
  const endsAt = performance.now() + flags.minutes * 60_000;
  const layout = flags.leaders === 'together' ? 'leaders together, ' : '';
  const settings = flags.leaders === 'together' ? { settings: leadersTogether } : {};
  for (let seed = flags.seed; performance.now() < endsAt && process.exitCode === undefined; seed += 1) {
    const seconds = Math.min(runSecondsMax, (endsAt - performance.now()) / 1000);
    const load = `${flags.rate} writes and reads per second${flags.secure === true ? ', with TLS and tokens' : ''}`;
    say(`seed ${seed}: ${flags.nodes} nodes, ${flags.partitions} partitions, ${layout}${load}`);
    try {
      const result = await run({
        ...flags,
        ...settings,
        seed,
        seconds,
        perSecond: flags.rate,
        say: (line) => say(`  ${line}`),
      });
      totals = added(totals, result.totals);
      for (const line of result.broken) say(line);
      if (result.broken.length > 0) process.exitCode = 1;
    } catch (error) {
      say(`seed ${seed}: ${errorMessage(error)}`);
      process.exitCode = 1;
    }
    if (flags.totals !== undefined) saveTotals(flags.totals, totals);
  }
  say('');
  for (const line of tableOf(totals, { failed: process.exitCode === 1 })) say(line);
}

/** Reports the failure and returns undefined if the file is unusable. */
function earlierTotals(file: string): Totals | undefined {
  try {
    return readTotals(file);
  } catch (error) {
    process.stderr.write(`flotilla: cannot read --totals ${file}: ${errorMessage(error)}\n`);
    process.exitCode = 1;
    return undefined;
  }
}

function saveTotals(file: string, totals: Totals): void {
  writingFile(file, () => writeTotals(file, totals));
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}
