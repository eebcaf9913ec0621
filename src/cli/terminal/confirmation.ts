/**
 * Asks before a command does what earlier releases did without asking. A terminal does not prove that a person is
 * there: scripts get one from `ssh -t`, `docker run -t` and CI. So the question always ends, and without an answer a
 * script continues, as it was written to, while a command that was typed at a shell does not.
 */
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline/promises';
import { print } from '../session/session.ts';
import { escapeField } from './escape.ts';

export type Asked = 'person' | 'script';

const answerTimeoutMs: Readonly<Record<Asked, number>> = { person: 20_000, script: 10_000 };

/** Who probably runs this command. Undefined if no question can be asked. */
export function whoIsAsked(): Asked | undefined {
  if (!process.stdin.isTTY || !process.stdout.isTTY) return undefined;
  const job = jobOfProcess();
  if (job === undefined) return 'person';
  const { group, session, foreground } = job;
  if (foreground <= 0) return 'script';
  // Reading the terminal would suspend a background job, such as a command under `timeout`.
  if (foreground !== group) return undefined;
  // Only an interactive shell gives each command a process group of its own. That of `npx` includes this process.
  const leadsGroup = group === process.pid || process.env['npm_command'] === 'exec';
  return leadsGroup && group !== session ? 'person' : 'script';
}

/** Process group ids, from proc_pid_stat(5). Undefined on systems other than Linux. */
function jobOfProcess(): Readonly<Record<'group' | 'session' | 'foreground', number>> | undefined {
  try {
    const stat = readFileSync('/proc/self/stat', 'utf8');
    const [, , group, session, , foreground] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return { group: Number(group), session: Number(session), foreground: Number(foreground) };
  } catch {
    return undefined;
  }
}

/** `action` names what a script will do without an answer, as in "Deleting". */
export async function isConfirmed(
  asked: Asked,
  { question, action }: Record<'question' | 'action', string>,
): Promise<boolean> {
  const timeoutMs = answerTimeoutMs[asked];
  const warning = asked === 'script' ? `${action} in ${timeoutMs / 1000} s unless you answer.\n` : '';
  await print(`${warning}${escapeField(question)} [y/N] `);
  // The terminal's own line editing suffices, and leaves Ctrl-C its usual effect.
  const signal = AbortSignal.timeout(timeoutMs);
  const lines = createInterface({ input: process.stdin, terminal: false, signal });
  for await (const answer of lines) {
    lines.close();
    return /^y(es)?$/i.test(answer.trim());
  }
  if (signal.aborted) await print('\n');
  return signal.aborted && asked === 'script';
}
