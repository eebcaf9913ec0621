/**
 * The warm-up of the comparisons. V8 optimizes a function after a number of calls, so a fixed time would leave a slow
 * host with cold code. Every store gets the same rule.
 */
import { median } from './median.js';
import { inTurn } from './pairs.js';

/** The default of `--warm-up`. It is a limit, which a healthy host does not reach. */
export const warmUpSecondsMax = 30;
/**
 * On new nodes, the rate of a lone get stalls after 5,000 calls, and rises by another quarter at about 15,000. A row
 * sets a lower number if its calls each handle many keys or requests, or mostly run code that earlier rows have run.
 */
export const warmUpCalls = 20_000;
const stepsMin = 9;
const comparedStepsMax = 5;
const riseMax = 1.05;

/**
 * Warms up the sides of a comparison in alternating steps. Each of `runs` takes the seconds of a step, and resolves to
 * `{ calls, seconds }`. A side is steady once it has made `callsMin` calls and its rate has stopped rising. The warm-up
 * ends when every side is steady or has run for `secondsMax`. Resolves to `{ calls, seconds, isSteady }` for each side.
 *
 * A side that is done goes on with the others, because one that idles for long before its turns is slower in them.
 */
export async function warmUp(runs, { callsMin = warmUpCalls, secondsMax = warmUpSecondsMax, stepSeconds = 0.25 } = {}) {
  const sides = runs.map((run) => ({ run, rates: [], total: { calls: 0, seconds: 0, isSteady: false } }));
  const isDone = ({ total }) => total.isSteady || total.seconds >= secondsMax;
  for (let step = 1; !sides.every(isDone); step += 1) {
    for (const { run, rates, total } of inTurn(sides, step)) {
      const { calls, seconds } = await run(stepSeconds);
      rates.push(calls / seconds);
      total.calls += calls;
      total.seconds += seconds;
      total.isSteady ||= total.calls >= callsMin && rates.length >= stepsMin && !isRising(rates);
    }
  }
  return sides.map(({ total }) => total);
}

/** Compares the last steps with as many before them. The first third of all steps is never among them. */
function isRising(rates) {
  const steps = Math.min(comparedStepsMax, Math.floor(rates.length / 3));
  return median(rates.slice(-steps)) > riseMax * median(rates.slice(-2 * steps, -steps));
}

/** `warmUps` are results of `warmUp`, each with its `row` and `target`. */
export function printUnsteady(warmUps) {
  for (const { row, target, calls, isSteady } of warmUps) {
    if (!isSteady) console.log(`${row}, ${target}: the warm-up reached its time limit after ${calls} calls`);
  }
}
