/** The light client of `npm run bench -- neighbours`, in a process of its own. Each job gets one reply. */
import { setTimeout as sleep } from 'node:timers/promises';
import { anyOf, checkValues, numbersBelow, values } from './application.js';
import { closedLoop } from './closed-loop.js';
import { FixedRate } from './fixed-rate.js';
import { libraries } from './libraries.js';
import { latenciesOf, recoveryMs } from './neighbour-figures.js';

const pairsPerSecond = 50;
const leaseTtlSeconds = 5;
const recoveryMsMax = 60_000;
const leasedKey = 'neighbour/alive';
/** Enough keys to reach every partition. */
const keys = numbersBelow(100).map((number) => `neighbour/${number}`);

let client;
let run;

const get = async () => checkValues([await client.get(anyOf(keys))], 1);
const set = () => client.set(anyOf(keys), anyOf(values));

const jobs = {
  async connect({ library, urls, checkout }) {
    await client?.close();
    client = await libraries[library](urls, { checkout });
    await client.setAll(keys, anyOf(values));
  },

  async warmUp({ seconds }) {
    await closedLoop({ callers: 4, seconds, call: () => Promise.all([get(), set()]) });
  },

  async begin() {
    const lease = await client.holdLease(leaseTtlSeconds);
    await client.setLeased(leasedKey, anyOf(values), lease.id);
    const calls = [];
    const record = async (operation, dueAt) => {
      const call = { dueAt };
      calls.push(call);
      await operation().catch((error) => (call.error = String(error.code ?? error.message)));
      call.endedAt = performance.now();
    };
    const send = (_, dueAt) => Promise.all([record(get, dueAt), record(set, dueAt)]);
    run = { lease, calls, begunAt: performance.now(), sender: new FixedRate({ rate: pairsPerSecond, send }) };
  },

  /** Sent when the load has ended. Failures count until the neighbour is back to normal. */
  async finish({ seconds, normalMs = Infinity }) {
    const { calls, begunAt, sender } = run;
    const loadEndedAt = performance.now();
    const measuredUntil = Math.max(loadEndedAt, begunAt + seconds * 1000);
    await sleep(measuredUntil - loadEndedAt);
    const recovery = () => recoveryMs(calls, { loadEndedAt, normalMs });
    while (recovery() === undefined && performance.now() < loadEndedAt + recoveryMsMax) await sleep(100);
    await sender.stop();
    const errors = calls.flatMap(({ error }) => error ?? []);
    return {
      ...latenciesOf(calls.filter(({ dueAt }) => dueAt < measuredUntil)),
      failed: errors.length,
      errors: [...new Set(errors)],
      recoverySeconds: recovery() === undefined ? undefined : recovery() / 1000,
    };
  },

  /** The key shows a loss that the client has not noticed. */
  async release() {
    const isLeaseLost = run.lease.isLost() || !(await client.get(leasedKey));
    await run.lease.revoke();
    return { isLeaseLost };
  },
};

process.on('message', async ({ job, ...args }) => process.send({ ...(await jobs[job](args)) }));
