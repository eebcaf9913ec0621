import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import * as embedded from 'flotilla/embedded';

/** Wine is slow on a busy machine, and no test is about speed. */
export const timeoutMs = 60_000;

export function open(directory, options) {
  return embedded.open(directory, { temporary: directory === undefined, timeoutMs, ...options });
}

/** The test's timeout ends a wait that never succeeds. */
export async function until(isDone) {
  while (!(await isDone())) await sleep(20);
}

/** Starts `application.js`, and resolves once its store is open. */
export async function startApplication(directory) {
  const child = fork('application.js', [directory]);
  const exited = once(child, 'exit');
  const failed = exited.then(([code]) => Promise.reject(new Error(`the application exited with ${code}`)));
  const reply = async () => (await Promise.race([once(child, 'message'), failed]))[0];
  await reply();
  return {
    pid: child.pid,
    call: (method, ...words) => (child.send([method, ...words]), reply()),
    kill: () => (child.kill('SIGKILL'), exited),
  };
}
