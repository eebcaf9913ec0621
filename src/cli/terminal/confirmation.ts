/**
 * Asks before a command destroys data. A terminal does not prove that a person is there: scripts get one from
 * `ssh -t`, `docker run -t` and CI. So the question always ends, and only an answer of yes confirms.
 */
import { writeFileSync } from 'node:fs';
import { createInterface } from 'node:readline/promises';
import { exitCodes, print, printNotice } from '../session/session.ts';
import { isBackgroundJob } from './background-job.ts';
import { escapeField } from './escape.ts';

const answerTimeoutMs = 20_000;

export function canAsk(): boolean {
  // Reading the terminal would suspend a background job, such as a command under `timeout`.
  return process.stdin.isTTY && !isBackgroundJob();
}

/** Unless the answer is yes, it says that nothing was changed, and sets the exit code. The command needs a `--yes`. */
export async function confirm(question: string): Promise<boolean> {
  await show(`${escapeField(question)} [y/N] `);
  const answer = await readAnswer();
  if (/^y(es)?$/i.test(answer?.trim() ?? '')) return true;
  process.exitCode = exitCodes.other;
  if (answer === undefined) await show('\n');
  printNotice(
    `Nothing was changed${answer === undefined ? ', because there was no answer. In a script, pass --yes' : ''}.`,
  );
  return false;
}

/** Writes to the terminal, wherever the output has been redirected. */
async function show(text: string): Promise<void> {
  if (process.stdout.isTTY) await print(text);
  else if (process.stderr.isTTY || !writeToControllingTerminal(text)) process.stderr.write(text);
}

/** False if the process has none, and on Windows. */
function writeToControllingTerminal(text: string): boolean {
  try {
    writeFileSync('/dev/tty', text, { flag: 'r+' });
    return true;
  } catch {
    return false;
  }
}

async function readAnswer(): Promise<string | undefined> {
  // The terminal's own line editing suffices, and leaves Ctrl-C its usual effect.
  const lines = createInterface({
    input: process.stdin,
    terminal: false,
    signal: AbortSignal.timeout(answerTimeoutMs),
  });
  for await (const answer of lines) {
    lines.close();
    return answer;
  }
  return undefined;
}
