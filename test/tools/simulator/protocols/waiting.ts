/** Advances virtual time for a hook whose work is written as sequential code. */
import type { Simulation } from '../simulation-parts.ts';
import { Violation } from '../violation.ts';

const pollMs = 50;

/** Also ends when the run fails. */
export async function runWhile({ hasFailed, run }: Simulation, condition: () => boolean): Promise<void> {
  while (condition() && !hasFailed()) await run(pollMs);
}

/** Throws a violation of liveness if `work` takes longer than `withinMs`. */
export async function expectToEnd(
  simulation: Simulation,
  work: Promise<void>,
  withinMs: number,
  failure: string,
): Promise<void> {
  const { scheduler, violated } = simulation.world;
  const endsAt = scheduler.now() + withinMs;
  let isDone = false;
  work.then(() => (isDone = true), violated);
  await runWhile(simulation, () => {
    if (!isDone && scheduler.now() > endsAt)
      throw new Violation('liveness', `${failure}, within ${Math.round(withinMs)} ms`);
    return !isDone;
  });
}
