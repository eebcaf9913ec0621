/** The applications of `npm run bench -- scale`, in one process. Each message is a job, and gets one reply. */
import { randomBytes } from 'node:crypto';
import { connect } from '../../dist/client/connect.js';
import { closedLoop } from './closed-loop.js';
import { inParallel } from './requests.js';

const keysPerApplication = 1500;
const preloadCallers = 500;
/** Eighteen cold nodes on a few cores can miss the default timeout. */
const timeoutMs = 30_000;
const valueBytes = 256;
const values = Array.from({ length: 1024 }, () => randomBytes(valueBytes).toString('base64url').slice(0, valueBytes));

/** For each application, its keys, each with the client of the cluster that holds it. */
const applications = [];
const stores = [];
const mirrors = [];

const operations = {
  set: ({ store, key }) => store.set(key, anyOf(values)),
  async get({ store, key }) {
    if ((await store.get(key))?.value.length !== valueBytes) throw new Error(`${key} has a wrong value`);
  },
};

const jobs = {
  /** Adds an application, which divides its keys among `clusters`. Each is a list of addresses. */
  async addApplication({ clusters }) {
    const own = clusters.map((urls) => connect(urls, { timeoutMs }));
    const keys = Array.from({ length: keysPerApplication }, (_, at) => ({
      store: own[at % own.length],
      key: `bench-${applications.length}-${String(at).padStart(8, '0')}`,
    }));
    await inParallel(keys, preloadCallers, operations.set);
    applications.push(keys);
    stores.push(...own);
  },

  /** Opens or closes mirrors until there are `count`. */
  async mirror({ count }) {
    while (mirrors.length < count) mirrors.push(await stores[mirrors.length % stores.length].mirror('idle/'));
    while (mirrors.length > count) await mirrors.pop().close();
  },

  async run({ operation, callers, seconds }) {
    const call = (caller) => operations[operation](anyOf(applications[caller % applications.length]));
    const { histogram: _, succeeded, ...usage } = await closedLoop({ callers, seconds, call });
    return { calls: succeeded, ...usage };
  },
};

function anyOf(items) {
  return items[Math.floor(Math.random() * items.length)];
}

process.on('message', async ({ job, ...args }) => process.send((await jobs[job](args)) ?? {}));
