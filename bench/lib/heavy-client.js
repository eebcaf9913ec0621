/** The heavy client of `neighbours` and `release`. Each load gets a new process, and each job one reply. */
import { setTimeout as sleep } from 'node:timers/promises';
import { anyOf, keyOf, numbersBelow, values } from './application.js';
import { closedLoop } from './closed-loop.js';
import { costLoads } from './cost-loads.js';
import { busyLoads, fill, loads } from './heavy-loads.js';
import { libraries } from './libraries.js';
import { listingLoads } from './listing-loads.js';
import { mirrorLoads } from './mirror-loads.js';
import { warmUp } from './warm-up.js';

const allLoads = { ...loads, ...busyLoads, ...costLoads, ...listingLoads, ...mirrorLoads };
const timeoutMs = 60_000;
/** `etcd3` fails calls at once while its circuit breaker is open, so a caller would spin without this pause. */
const pauseAfterErrorMs = 10;

const errors = new Set();
let failed = 0;
let load;

function contextOf({ library, urls, checkout, keys }) {
  const connect = () => libraries[library](urls, { checkout, timeoutMs });
  /** Each client has made a call, so it has connected before the run begins. */
  const connectMany = async (count) => {
    const connected = [];
    for (const number of numbersBelow(count)) {
      connected.push(await connect());
      await connected[number].get(keyOf(number));
    }
    return connected;
  };
  return { library, urls, keys, connect, connectMany };
}

/** Resolves to whether the call succeeded. A call fails by rejecting, or by resolving to false. */
async function attempt(call) {
  try {
    if ((await call()) !== false) return true;
  } catch (error) {
    errors.add(String(error.code ?? error.message));
    await sleep(pauseAfterErrorMs);
  }
  failed += 1;
  return false;
}

/** The calls of `beside` run for the same time, and have a rate of their own. */
async function runSteady({ callers, call, beside }, seconds) {
  const [result, other] = await Promise.all([
    closedLoop({ callers, seconds, call: (caller) => attempt(() => call(caller)) }),
    beside && runSteady(beside, seconds),
  ]);
  const { succeeded: calls, cpuMicros } = result;
  return {
    calls,
    seconds: result.seconds,
    perSecond: calls / result.seconds,
    cpuMicros,
    besidePerSecond: other?.perSecond,
  };
}

/** A call of a burst may consist of several, or wait without a deadline, so it has a time limit of its own. */
async function runBurst({ burst }) {
  const startedAt = performance.now();
  const timeUp = sleep(timeoutMs, false);
  await Promise.all(burst.map((call) => attempt(() => Promise.race([call(), timeUp]))));
  return { seconds: (performance.now() - startedAt) / 1000 };
}

const jobs = {
  async preload(target) {
    const client = await contextOf(target).connect();
    // New nodes still load code, so they get a few single calls first.
    for (const number of numbersBelow(8)) await client.set(keyOf(number), anyOf(values));
    await fill(client, numbersBelow(target.keys).map(keyOf));
  },

  async prepare({ name, ...target }) {
    load = await allLoads[name].prepare(contextOf(target));
    return { isTimed: load.isTimed, isSteady: load.burst === undefined, warmUpCalls: load.warmUpCalls };
  },

  async warmUp({ secondsMax }) {
    await warmUp([(seconds) => runSteady(load, seconds)], { secondsMax, callsMin: load.warmUpCalls });
  },

  async run({ seconds }) {
    const speed = await (load.burst === undefined ? runSteady(load, seconds) : runBurst(load));
    return { ...speed, failed, errors: [...errors] };
  },

  /** Removes what the load has left, so that every load finds the same data. */
  async cleanUp({ name, ...target }) {
    const client = await contextOf(target).connect();
    await loads[name].cleanUp?.(client);
    await client.dropHistory();
  },
};

// Each blocked mirror would print a warning.
process.removeAllListeners('warning');
process.on('message', async ({ job, ...args }) => process.send({ ...(await jobs[job](args)) }));
