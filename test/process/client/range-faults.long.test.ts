/** Invariants over ranges hold for every transaction and snapshot of the client while nodes are killed and frozen. */
import { randomUUID } from 'node:crypto';
import { expect, onTestFinished, test } from 'vitest';
import { connect, FlotillaError, type ScanEntry, type Store, type Tx } from '../../../src/client/connect.ts';
import { startCluster } from '../../start-cluster.ts';
import { seededRandom } from '../../seed.ts';
import { loadResumed, pauseLoadUntilListening } from '../support/load-pause.ts';

const random = seededRandom('ranges');

interface Workload {
  /** Read one after another, so a transaction sees them at different moments unless its commit is checked. */
  readonly prefixes: readonly string[];
  readonly change: (tx: Tx, entries: readonly ScanEntry[]) => void;
  readonly holds: (entries: readonly ScanEntry[]) => boolean;
}

const under = (entries: readonly ScanEntry[], prefix: string) =>
  entries.filter(({ keyText }) => keyText.startsWith(prefix));

const workloads: Record<string, Workload> = {
  // The team stays near its cap, and two callers that join never write the same key.
  team: {
    prefixes: ['member/'],
    change: (tx, members) =>
      members.length < 3 ? tx.set(`member/${randomUUID()}`, '') : tx.delete(members[random.whole(0, 2)]!.key),
    holds: (members) => members.length <= 3,
  },
  token: {
    prefixes: ['left/', 'right/'],
    change(tx, tokens) {
      for (const { key } of tokens) tx.delete(key);
      tx.set(`${under(tokens, 'left/').length > 0 ? 'right' : 'left'}/${randomUUID()}`, '');
    },
    holds: (tokens) => tokens.length === 1,
  },
  index: {
    prefixes: ['by-city/', 'user/'],
    change(tx, entries) {
      const [user, city] = [random.whole(0, 4), random.whole(0, 2)];
      for (const { key, keyText } of entries) if (keyText.endsWith(`/${user}`)) tx.delete(key);
      if (city === 0) return;
      tx.set(`user/${user}`, String(city));
      tx.set(`by-city/${city}/${user}`, '');
    },
    holds(entries) {
      const wanted = under(entries, 'user/').map(({ keyText, text }) => `by-city/${text()}/${keyText.slice(5)}`);
      return (
        wanted.sort().join() ===
        under(entries, 'by-city/')
          .map(({ keyText }) => keyText)
          .join()
      );
    },
  },
};

async function read(source: Pick<Tx, 'scan'>, prefixes: readonly string[]): Promise<ScanEntry[]> {
  const entries: ScanEntry[] = [];
  for (const prefix of prefixes) for await (const entry of source.scan(prefix)) entries.push(entry);
  return entries;
}

/** The errors of a cluster that has lost a node. The invariants hold whether or not such a call was applied. */
const unavailable = new Set([
  'deadline_exceeded',
  'unreachable',
  'no_leader',
  'txn_conflict',
  'outcome_unknown',
  'request_in_progress',
  'overloaded',
]);

/** Repeats rounds in which every store writes, while one reads in a transaction and one takes a snapshot. */
function start(name: string, { prefixes, change, holds }: Workload, stores: readonly Store[]) {
  const spaces = stores.map((store) => store.namespace(`${name}/`));
  const state = { done: { write: 0, read: 0, snapshot: 0 }, problems: [] as unknown[], stopped: false };
  const options = { timeoutMs: 10_000 };
  const write = async (tx: Tx): Promise<ScanEntry[]> => {
    const entries = await read(tx, prefixes);
    change(tx, entries);
    return entries;
  };
  const check = async (kind: keyof typeof state.done, call: Promise<readonly ScanEntry[]>): Promise<void> => {
    try {
      const entries = await call;
      if (!holds(entries)) state.problems.push(`${name}: a ${kind} saw ${JSON.stringify(entries)}`);
      state.done[kind] += 1;
    } catch (error) {
      if (!(error instanceof FlotillaError && unavailable.has(error.code))) state.problems.push(error);
    }
  };
  const run = async (): Promise<void> => {
    while (!state.stopped && state.problems.length === 0) {
      await loadResumed();
      const reader = random.pick(spaces);
      const writes = spaces.map((space) => check('write', space.transaction(write, options)));
      const round = { isOver: false };
      const repeat = async (call: () => Promise<void>): Promise<void> => {
        do await call();
        while (!round.isOver);
      };
      await Promise.all([
        Promise.all(writes).then(() => (round.isOver = true)),
        repeat(() =>
          check(
            'read',
            reader.transaction((tx) => read(tx, prefixes), options),
          ),
        ),
        repeat(() =>
          check(
            'snapshot',
            reader.page({ consistency: 'snapshot' }).then(({ entries }) => entries),
          ),
        ),
      ]);
    }
  };
  return Object.assign(state, { finished: run() });
}

test('a cap, a moving key and an index hold through kills and freezes', { timeout: 600_000 }, async () => {
  const cluster = await startCluster({ partitions: 4, failover: true });
  // A store's own transactions take turns, so only those of different stores race at the nodes.
  const stores = [1, 2, 3].map(() => connect(cluster.nodes.map(({ url }) => url)));
  onTestFinished(async () => {
    await Promise.all(stores.map((store) => store.close()));
    await cluster.close();
  });
  await stores[0]!.set('token/left/first', '', { timeoutMs: 30_000 });
  const runs = Object.entries(workloads).map(([name, workload]) => start(name, workload, stores));
  const problems = () => runs.flatMap((run) => run.problems);
  const counts = () => runs.flatMap(({ done }) => [done.write / stores.length, done.read, done.snapshot]);
  const progress = async (rounds: number): Promise<void> => {
    const goals = counts().map((count) => count + rounds);
    const isReached = () => problems().length > 0 || counts().every((count, at) => count >= goals[at]!);
    await expect.poll(isReached, { timeout: 120_000 }).toBe(true);
    expect(problems()).toEqual([]);
  };

  try {
    for (const fault of ['kill', 'freeze']) {
      await progress(2);
      const node = await cluster.mostLeading();
      if (fault === 'kill') await node.kill();
      else node.pause();
      await progress(2);
      if (fault === 'kill') await pauseLoadUntilListening(node, node.restart());
      else node.resume();
      await cluster.waitReady();
    }
    await progress(2);
  } finally {
    for (const run of runs) run.stopped = true;
    await Promise.all(runs.map(({ finished }) => finished));
  }
  expect(problems()).toEqual([]);
  for (const [name, { holds }] of Object.entries(workloads)) {
    const { entries } = await stores[0]!.namespace(`${name}/`).page({ consistency: 'snapshot', timeoutMs: 30_000 });
    expect(holds(entries), name).toBe(true);
  }
});
