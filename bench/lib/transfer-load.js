/**
 * The callers of `npm run bench -- transfers`, in a process of their own. Each message is a run, and gets one reply.
 */
import { closedLoop } from './closed-loop.js';

/** etcd3's `Isolation.Serializable`. With its default, SerializableSnapshot, this workload did not finish. */
const serializable = 1;

/** Each reads two accounts and writes both, through its library's optimistic transaction. */
const libraries = {
  async flotilla(urls) {
    const { connect } = await import('../../dist/client/connect.js');
    const store = connect(urls);
    const transfer = (from, to) =>
      store.transaction(async (tx) => {
        const [source, target] = await tx.getMany([from, to]);
        tx.set(from, String(Number(source?.text() ?? 0) - 1));
        tx.set(to, String(Number(target?.text() ?? 0) + 1));
      });
    return { transfer, read: async (key) => (await store.get(key))?.text(), close: () => store.close() };
  },

  async etcd3(hosts) {
    const { Etcd3 } = await import('etcd3');
    const client = new Etcd3({ hosts });
    const transfer = (from, to) =>
      client.stm({ retries: 1000, isolation: serializable }).transact(async (tx) => {
        const [source, target] = await Promise.all([tx.get(from).string(), tx.get(to).string()]);
        await Promise.all([tx.put(from).value(Number(source) - 1), tx.put(to).value(Number(target) + 1)]);
      });
    return { transfer, read: (key) => client.get(key).string(), close: () => client.close() };
  },
};

/** Each caller has this many accounts to itself, unless all share `hot` accounts. */
const accountsPerCaller = 16;

async function run({ transfer, read }, { callers, hot, seconds }) {
  let errors = 0;
  const accountsOf = (caller) =>
    Array.from({ length: hot || accountsPerCaller }, (_, n) => `account/${hot ? 'hot' : caller}/${n}`);
  const all = Array.from({ length: callers }, (_, caller) => accountsOf(caller));
  const call = async (caller) => {
    const accounts = all[caller];
    const from = Math.floor(Math.random() * accounts.length);
    const to = (from + 1 + Math.floor(Math.random() * (accounts.length - 1))) % accounts.length;
    try {
      await transfer(accounts[from], accounts[to]);
      return true;
    } catch (error) {
      if (errors++ === 0) console.error(error);
      return false;
    }
  };
  const { histogram } = await closedLoop({ callers, call, seconds, ignoreLateCalls: true });
  const balances = await Promise.all([...new Set(all.flat())].map(read));
  const total = balances.reduce((sum, balance) => sum + Number(balance ?? 0), 0);
  return { errors, perSecond: histogram.totalCount / seconds, total };
}

process.on('message', async ({ target, urls, ...args }) => {
  const client = await libraries[target](urls);
  const result = await run(client, args);
  await client.close();
  process.send(result);
});
