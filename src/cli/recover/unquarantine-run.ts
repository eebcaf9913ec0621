/** Runs `flotilla unquarantine`. Exits with 1 if the directory was not restored. */
import { unquarantine, type UnquarantineOptions } from '../../server/recovery/unquarantine.ts';
import type { Repair } from '../../server/recovery/verified-copy.ts';

const findings: Readonly<Record<Repair, string>> = {
  none: 'The log and the state are intact.',
  current_rewritten: 'The log and the state are intact, apart from state/CURRENT, which can be recreated.',
  state_reset: 'The state is corrupt, but the log is complete, so the node can rebuild the state from it.',
};

export async function runUnquarantine(options: UnquarantineOptions): Promise<void> {
  const result = await unquarantine(options).catch((error: unknown) => {
    if (!(error instanceof Error && 'code' in error)) throw error;
    const remedy = error.code === 'locked' ? 'Stop the node first' : 'Fix the cause and run the command again';
    return { type: 'refused', problem: `${error.message}. ${remedy}` } as const;
  });
  if (result.type === 'refused') {
    process.stderr.write(`flotilla: ${result.problem}\n`);
    process.exitCode = 1;
    return;
  }
  if (result.type === 'copy_accepted') return say(`Accepted ${options.data} as up to date. Start the node.`);
  say(`Checked ${result.source}. ${findings[result.repair]}`);
  if (result.type === 'verified') return say('Dry run: nothing was restored.');
  if (result.replacedTo !== undefined) say(`Moved the other cluster's data to ${result.replacedTo}.`);
  say(`Restored ${options.data}. Do the same on the other quarantined nodes, then start them all.`);
  say('The quarantined directory was kept. Delete it once you have checked the data.');
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}
