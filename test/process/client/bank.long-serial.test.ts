/** Transfers through the client while nodes are killed. Atomic reads and restored backups must show the right total. */
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { startCluster } from '../../start-cluster.ts';
import { run } from '../../cli/program.ts';
import { loadResumed, pauseLoadUntilListening } from '../support/load-pause.ts';
import { sharedRequests } from '../support/shared-requests.ts';

const accounts = Array.from({ length: 96 }, (_, n) => `account/${n}`);
const callers = 24;
const patience = { timeout: 120_000, interval: 100 };

async function started(partitions: number, nodes = 3) {
  const cluster = await startCluster({ partitions, nodes, failover: true });
  const store = connect(
    cluster.nodes.map(({ url }) => url),
    { timeoutMs: 60_000 },
  );
  onTestFinished(async () => {
    await store.close();
    await cluster.close();
  });
  return { cluster, store };
}

async function balancesOf(store: Store, atomic = true): Promise<number[]> {
  return (await store.getMany(accounts, { atomic })).map((entry) => Number(entry?.text() ?? 0));
}

const sum = (numbers: number[]) => numbers.reduce((total, number) => total + number, 0);

test('each transfer applies once, and every restored backup has the total', async () => {
  const { cluster, store } = await started(6);
  const expected = accounts.map(() => 0);
  const progress = { transfers: 0, stopped: false };
  const transfer = async (caller: number, n: number): Promise<void> => {
    const from = (caller * 4 + n) % accounts.length;
    const to = (from + 1 + ((7 * n) % (accounts.length - 1))) % accounts.length;
    const amount = 1 + caller + n;
    const [source, target] = [accounts[from]!, accounts[to]!];
    if (caller % 2 === 0) {
      const changes = [
        { key: source, by: -amount },
        { key: target, by: amount },
      ];
      await store.txn({ then: changes.map((change) => ({ op: 'increment', ...change })) });
    } else {
      await store.transaction(async (tx) => {
        const [one, other] = await tx.getMany([source, target]);
        tx.set(source, String(Number(one?.text() ?? 0) - amount));
        tx.set(target, String(Number(other?.text() ?? 0) + amount));
      });
    }
    expected[from]! -= amount;
    expected[to]! += amount;
    progress.transfers += 1;
  };
  let atomicRead: Promise<number[]> | undefined;
  const load = Promise.allSettled(
    Array.from({ length: callers }, async (_, caller) => {
      for (let n = 0; !progress.stopped; n += 1) {
        await transfer(caller, n);
        // The read races with the transfers in flight. On a slow machine, a stream of new ones could starve it.
        await atomicRead;
        await loadResumed();
      }
    }),
  );
  const moreTransfers = async (): Promise<void> => {
    const before = progress.transfers;
    await vi.waitUntil(() => progress.transfers >= before + 2 * callers, patience);
  };

  const backups: Buffer[] = [];
  try {
    await vi.waitUntil(async () => (await sharedRequests(cluster)) > 0, patience);
    for (const node of cluster.nodes.slice(0, 2)) {
      await moreTransfers();
      await node.kill();
      atomicRead = balancesOf(store);
      expect(sum(await atomicRead)).toBe(0);
      await pauseLoadUntilListening(node, node.restart());
      await cluster.waitReady();
      await moreTransfers();
      // A backup fails if leadership moves during its cut.
      backups.push(await vi.waitFor(() => buffer(store.backup()), patience));
    }
  } finally {
    progress.stopped = true;
  }
  expect((await load).filter(({ status }) => status === 'rejected')).toEqual([]);
  expect(await balancesOf(store)).toEqual(expected);
  await cluster.close();

  const { store: target } = await started(5, 1);
  const restored = new Set<string>();
  for (const backup of backups) {
    await target.restore(backup);
    // Nothing writes here, and the record of an atomic read would make the next restore refuse for a moment.
    const balances = await balancesOf(target, false);
    expect(sum(balances)).toBe(0);
    restored.add(balances.join());
    await target.deletePrefix('account/');
  }
  expect(restored.size).toBe(backups.length);
});

test('a forced recovery lists the unfinished transfers, and no account stays locked', async () => {
  const { cluster, store } = await started(6);
  const everyAccount = { then: accounts.map((key) => ({ op: 'increment', key, by: 0 }) as const) };
  // The recovery then starts from the generation of a restore.
  await store.restore(await buffer(store.backup()));
  const controller = new AbortController();
  let transfers = 0;
  const load = Promise.allSettled(
    Array.from({ length: callers }, async (_, caller) => {
      for (;;) {
        const then = everyAccount.then.slice(4 * caller, 4 * caller + 4);
        await store.txn({ then }, { signal: controller.signal });
        transfers += 1;
      }
    }),
  );
  await vi.waitUntil(() => transfers >= 4 * callers, patience);
  await Promise.all(cluster.nodes.map((node) => node.kill()));
  controller.abort();
  await load;

  const survivor = cluster.nodes[0]!;
  const words = ['--data', survivor.dataDir, '--lost', 'n2,n3', '--unsafe', '--cluster-name-is', 'dev'];
  const recovered = await run(['recover', ...words]);
  expect(recovered).toMatchObject({ code: 0, stderr: '' });
  expect(recovered.stdout).toContain('These were unfinished');
  await survivor.restart();
  const { succeeded, results } = await store.txn(everyAccount);
  expect([succeeded, results.length]).toEqual([true, accounts.length]);
});
