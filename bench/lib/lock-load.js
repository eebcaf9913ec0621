/** The contenders of `npm run bench -- locks`, in a process of their own. Each message is a run, and gets one reply. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { closedLoop } from './closed-loop.js';

const ttlSeconds = 10;

/** Each takes the lock by its library's public calls, and resolves to the function that releases it. */
const libraries = {
  async flotilla(urls) {
    const { connect } = await import('../../dist/client/connect.js');
    const store = connect(urls);
    const acquire = async (name) => {
      const lock = await store.lock(name, { ttl: ttlSeconds });
      return () => lock.release();
    };
    return { acquire, close: () => store.close() };
  },

  async 'etcd3-election'(urls) {
    const client = await etcdClient(urls);
    const acquire = async (name) => {
      const campaign = await client.election(name, ttlSeconds).campaign('').wait();
      return () => campaign.resign();
    };
    return { acquire, close: () => client.close() };
  },

  /** `lock()` does not wait, so a contender retries after a short random pause. That is not fair. */
  async 'etcd3-lock'(urls) {
    const client = await etcdClient(urls);
    const { EtcdLockFailedError } = await import('etcd3');
    const acquire = async (name, retryMs) => {
      for (;;) {
        try {
          const lock = await client.lock(name).ttl(ttlSeconds).acquire();
          return () => lock.release();
        } catch (error) {
          if (!(error instanceof EtcdLockFailedError)) throw error;
          await new Promise((resolve) => setTimeout(resolve, 2 * retryMs * Math.random()));
        }
      }
    };
    return { acquire, close: () => client.close() };
  },
};

async function etcdClient(hosts) {
  const { Etcd3 } = await import('etcd3');
  return new Etcd3({ hosts });
}

/**
 * A hand-off is a grant to a contender other than the previous holder. The clock starts after as many grants as there
 * are contenders, so that opening connections is not measured.
 */
async function run({ acquire }, { contenders, seconds, retryMs }) {
  let [endsAt, unmeasured] = [Infinity, contenders];
  const grants = Array.from({ length: contenders }, () => 0);
  const counts = { handOffs: 0, overlaps: 0, errors: 0 };
  let [holding, previous] = [0, undefined];
  const contend = async (contender) => {
    const release = await acquire('bench', retryMs);
    holding += 1;
    if (holding > 1) counts.overlaps += 1;
    if (unmeasured > 0) {
      if (--unmeasured === 0) endsAt = performance.now() + seconds * 1000;
    } else if (performance.now() < endsAt) {
      grants[contender] += 1;
      if (contender !== previous) counts.handOffs += 1;
    }
    previous = contender;
    // One turn of the event loop, in which a second holder would show.
    await nextTurn();
    holding -= 1;
    await release();
  };
  const failed = (error) => {
    if (counts.errors++ === 0) console.error(error);
    endsAt = Math.min(endsAt, performance.now() + seconds * 1000);
  };
  const call = (contender) => contend(contender).catch(failed);
  await closedLoop({ callers: contenders, call, isDone: () => performance.now() >= endsAt });
  return { ...counts, perSecond: counts.handOffs / seconds, fewest: Math.min(...grants), most: Math.max(...grants) };
}

process.on('message', async ({ target, urls, ...args }) => {
  const client = await libraries[target](urls);
  const result = await run(client, args);
  await client.close();
  process.send(result);
});
