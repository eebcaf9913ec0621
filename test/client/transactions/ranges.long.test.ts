/** Pages, snapshots and transactions over ranges, against three real nodes. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, type Key, type Store, type Tx } from '../../../src/client/connect.ts';
import { formatCursor } from '../../../src/client/keys/page.ts';
import type { Random } from '../../tools/simulator/random.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { seededRandom } from '../../seed.ts';

let cluster: TestCluster;
let store: Store;
/** Writes from outside the transactions under test. */
let other: Store;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, partitions: 4 });
  [store, other] = [connected(), connected()];
});
afterAll(async () => {
  await Promise.all([store.close(), other.close()]);
  await cluster.close();
});

const connected = (): Store => connect(cluster.nodes.map(({ url }) => url));

let spaces = 0;
/** A new namespace with these keys, through both stores. Each value is its key. */
async function spaceWith(keys: readonly string[]): Promise<{ space: Store; outside: Store; prefix: string }> {
  const prefix = `space${(spaces += 1)}/`;
  const space = store.namespace(prefix);
  await Promise.all(keys.map((key) => space.set(key, key)));
  return { space, outside: other.namespace(prefix), prefix };
}

async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = [];
  for await (const item of items) all.push(item);
  return all;
}

const names = (items: readonly { keyText: string }[]): string[] => items.map(({ keyText }) => keyText);
const listed = async (items: AsyncIterable<{ keyText: string }>): Promise<string[]> => names(await collect(items));

interface Query {
  readonly prefix?: string;
  readonly start?: string;
  readonly end?: string;
  readonly after?: string;
  readonly delimiter?: string;
  readonly reverse?: boolean;
}

function randomKey(random: Random): string {
  return Array.from({ length: 1 + random.pick([0, 1, 2, 3]) }, () => random.pick(['a', 'b', '/'])).join('');
}

function randomQuery(random: Random): Query {
  const sometimes = (name: string, value: unknown): object => (random.pick([0, 1, 2]) === 0 ? { [name]: value } : {});
  return {
    ...sometimes('prefix', random.pick(['a', 'b', 'a/'])),
    ...sometimes('start', randomKey(random)),
    ...sometimes('end', randomKey(random)),
    ...sometimes('after', randomKey(random)),
    ...(random.pick([true, false]) ? { delimiter: '/' } : {}),
    reverse: random.pick([true, false]),
  };
}

/** What a listing of `keys` must show. */
function model(keys: Iterable<string>, { prefix = '', start = '', end, after, delimiter, reverse }: Query): string[] {
  const itemOf = (key: string): string => {
    const at = delimiter === undefined ? -1 : key.indexOf(delimiter, prefix.length);
    return at === -1 ? key : key.slice(0, at + 1);
  };
  const inRange = [...keys].filter((key) => key.startsWith(prefix) && key >= start && (end === undefined || key < end));
  const items = [...new Set(inRange.map(itemOf))].sort();
  if (reverse === true) return items.reverse().filter((item) => after === undefined || item < itemOf(after));
  return items.filter((item) => after === undefined || item > itemOf(after));
}

describe('pages', () => {
  it('list every item once for any range, as scan and the HTTP API do', async () => {
    const random = seededRandom('scans');
    const keys = new Set(Array.from({ length: 30 }, () => randomKey(random)));
    const { space, prefix } = await spaceWith([...keys]);
    for (let round = 0; round < 40; round += 1) {
      const query = randomQuery(random);
      const expected = model(keys, query);
      const seen: string[] = [];
      let cursor: string | undefined;
      do {
        const page = await space.page({ ...query, limit: 4, cursor });
        if (page.cursor !== undefined)
          expect([page.entries.length, page.cursor]).toEqual([4, encodeURIComponent(page.cursor)]);
        seen.push(...names(page.entries));
        cursor = page.cursor;
      } while (cursor !== undefined);
      expect(seen, JSON.stringify(query)).toEqual(expected);
      expect(await listed(space.scan(query))).toEqual(expected);

      const parameters = new URLSearchParams({
        prefix,
        reverse: String(query.reverse),
        delimiter: query.delimiter ?? '',
      });
      for (const name of ['prefix', 'start', 'end', 'after'] as const) {
        if (query[name] !== undefined) parameters.set(name, prefix + query[name]);
      }
      const response = await fetch(`${cluster.nodes[0]?.url}/v1/kv?${parameters.toString()}`);
      const body = (await response.json()) as { items: { key: string }[]; prefixes?: { prefix: string }[] };
      const found = [...body.items.map(({ key }) => key), ...(body.prefixes ?? []).map((folder) => folder.prefix)];
      expect(found.sort(), JSON.stringify(query)).toEqual(expected.map((item) => prefix + item).sort());
    }
  });

  it('stay within the prefix and namespace whatever the cursor, which does not show the namespace', async () => {
    const { space, prefix } = await spaceWith(['a/1', 'b/1', 'b/2', 'c/1']);
    const forged = (key: string, reverse: boolean) =>
      space.page('b/', { reverse, cursor: formatCursor({ prefix: 'b/', reverse }, Buffer.from(key)) });
    expect(names((await forged('\0', false)).entries)).toEqual(['b/1', 'b/2']);
    expect(names((await forged('z', true)).entries)).toEqual(['b/2', 'b/1']);
    expect(await forged('c', false)).toEqual({ entries: [], cursor: undefined });

    const { cursor = '' } = await space.page('b/', { limit: 1, cursor: null });
    expect(Buffer.from(cursor, 'base64url').toString('latin1')).not.toContain(prefix);
    const damaged = [cursor.slice(0, -1), `${cursor}A`, `${cursor}=`, 'undefined', '../a', '\ud800'];
    for (const options of [...damaged.map((bad) => ({ cursor: bad })), { cursor, reverse: true }, { limit: 0 }]) {
      await expect(space.page('b/', options)).rejects.toMatchObject({ code: 'invalid_argument' });
    }
  });

  it('continue after binary keys, and keys of the greatest length', async () => {
    const keys: Key[] = [
      Buffer.alloc(1023, 0xff),
      Buffer.from([...Buffer.alloc(1023, 0xff), 1]),
      Buffer.alloc(1024, 0xff),
    ];
    for (const key of keys) await store.set(key, 'v');
    const range = { start: Buffer.of(0xff), keysOnly: true, limit: 1 } as const;
    let cursor: string | undefined;
    for (const key of keys) {
      const page = await store.page({ ...range, cursor });
      expect(page.entries.map((entry) => entry.key)).toEqual([key]);
      cursor = page.cursor;
    }
    expect([cursor, await collect(store.scan({ after: keys[2] as Key }))]).toEqual([undefined, []]);
  });

  it('give marks that a transaction can compare', async () => {
    const { space, outside } = await spaceWith(['m/1']);
    const { marks: ranges = [] } = await space.page('m/', { marks: true });
    const then = [{ op: 'put', key: 'out', value: 'v' }] as const;
    expect((await space.txn({ ranges, then })).succeeded).toBe(true);
    await outside.set('m/2', 'v');
    expect((await space.txn({ ranges, then })).succeeded).toBe(false);
    for (const bad of [(await space.page('m/')).marks, Array(101).fill(ranges[0]), [7]]) {
      await expect(space.txn({ ranges: bad as string[], then })).rejects.toMatchObject({ code: 'invalid_argument' });
    }
  });
});

it("a scan with consistency 'snapshot' has any number of pages", async () => {
  const keys = Array.from({ length: 150 }, (_, n) => `k${100 + n}`);
  const { space } = await spaceWith(keys);
  const consistency = 'snapshot';
  expect(await listed(space.scan({ consistency }))).toEqual(keys);
  expect(await listed(space.scan({ consistency, pageSize: 2, limit: 2 }))).toEqual(keys.slice(0, 2));
  expect(await listed(space.scan({ consistency, pageSize: 149 }))).toEqual(keys);
  const { cursor } = await space.page({ consistency });
  expect(names((await space.page({ consistency, cursor })).entries)).toEqual(keys.slice(100));
});

describe('tx.scan', () => {
  it('shows what a scan shows after the commit, for any writes, range and limit', async () => {
    const random = seededRandom('transactions');
    const keys = new Set(Array.from({ length: 20 }, () => randomKey(random)));
    const { space } = await spaceWith([...keys]);
    for (let round = 0; round < 40; round += 1) {
      const puts = Array.from({ length: 3 }, () => randomKey(random));
      const deletes = Array.from({ length: 3 }, () => random.pick([...keys, 'absent']));
      for (const key of puts) keys.add(key);
      for (const key of deletes) keys.delete(key);
      const query = { ...randomQuery(random), limit: random.pick([1, 3, 100]), pageSize: random.pick([2, 100]) };
      let runs = 0;
      const seen = await space.transaction((tx) => {
        runs += 1;
        for (const key of puts) tx.set(key, `${round}`);
        for (const key of deletes) tx.delete(key);
        return collect(tx.scan(query));
      });
      const shown = (items: readonly object[]) => items.map((item) => ('value' in item ? item.value : 'folder'));
      expect([runs, names(seen)], JSON.stringify(query)).toEqual([1, model(keys, query).slice(0, query.limit)]);
      expect(shown(seen)).toEqual(shown(await collect(space.scan(query))));
    }
  });

  /** Counts the runs of a transaction that takes `take` items, while another client changes one key. */
  async function runsOf(options: Query & { limit?: number; pageSize?: number }, take: number, change: string) {
    const { space, outside } = await spaceWith(['r/b', 'r/d', 'r/f/1', 'r/h']);
    let runs = 0;
    await space.transaction(async (tx) => {
      let left = take;
      tx.set('r/e', 'own');
      for await (const _ of tx.scan('r/', options)) if ((left -= 1) === 0) break;
      if ((runs += 1) > 1) return;
      await (change.startsWith('-') ? outside.delete(change.slice(1)) : outside.set(change, 'new'));
    });
    return runs;
  }

  it.each([
    [Infinity, undefined],
    [1, undefined],
    [1, '1h'],
  ])('runs again after a touch of a key that it read (%s items taken, TTL %s)', async (take, ttl) => {
    const { space, outside } = await spaceWith(['r/b']);
    await space.set('r/a', 'v', ttl === undefined ? {} : { ttl });
    let runs = 0;
    await space.transaction(async (tx) => {
      let left = take;
      for await (const _ of tx.scan('r/')) if ((left -= 1) === 0) break;
      if ((runs += 1) === 1) await outside.touch('r/a', '2h');
    });
    expect(runs).toBe(2);
  });

  it.each<[Query & { limit?: number; pageSize?: number }, number, string[], string[]]>([
    [{}, Infinity, ['r/a', 'r/d', '-r/d', 'r/z'], ['r', 's/a']],
    [{}, 2, ['r/a', 'r/c', 'r/d', '-r/b'], ['r/d0', 'r/h', '-r/h', 'r/z']],
    [{}, 3, ['r/d0'], ['r/e0']],
    [{}, 5, ['r/g'], ['r/i']],
    [{ pageSize: 2 }, 4, ['r/a', 'r/f/0'], ['r/g']],
    [{ limit: 1 }, Infinity, ['r/a'], ['r/c']],
    [{ reverse: true }, 1, ['r/z', 'r/h'], ['r/g', '-r/b']],
    [{ after: 'r/b' }, Infinity, ['r/b0'], ['r/b']],
    [{ delimiter: '/' }, 4, ['-r/f/1'], ['r/g']],
  ])('with %o and %d items, conflicts with %j but not with %j', async (options, take, inside, outside) => {
    const runs = await Promise.all([...inside, ...outside].map((change) => runsOf(options, take, change)));
    expect(runs).toEqual([...inside.map(() => 2), ...outside.map(() => 1)]);
  });

  it('commits although a key expires in the part of its page that it has not read', async () => {
    const { space, outside } = await spaceWith(['r/a']);
    await space.set('r/b', 'v', { ttl: '1s' });
    let runs = 0;
    await space.transaction(async (tx) => {
      runs += 1;
      await tx.scan('r/')[Symbol.asyncIterator]().next();
      await expect.poll(() => outside.has('r/b'), { timeout: 20_000 }).toBe(false);
    });
    expect(runs).toBe(1);
  });

  it('applies the writes of its own loop, but does not list the keys that it creates', async () => {
    const { space } = await spaceWith(['a', 'b', 'c']);
    const seen = await space.transaction(async (tx) => {
      const texts: string[] = [];
      for await (const { keyText, text } of tx.scan()) {
        texts.push(text(), (await tx.get(keyText))?.text() ?? 'absent');
        tx.set(`${keyText}x`, 'copy');
        tx.delete('b');
        tx.set('c', 'changed');
      }
      return texts;
    });
    expect(seen).toEqual(['a', 'a', 'changed', 'changed']);
  });

  it.each(['returns', 'throws'])('never %s from a run whose get and scan disagree', async (how) => {
    const { space, outside } = await spaceWith(['k']);
    const seen: string[] = [];
    const result = space.transaction(async (tx) => {
      const [scanned] = await collect(tx.scan());
      if (seen.length === 0) await outside.set('k', 'new');
      seen.push(`${scanned?.text()} ${(await tx.get('k'))?.text()}`);
      if (how === 'throws') throw new Error(seen.at(-1));
      return seen.at(-1);
    });
    expect(await result.catch((error: unknown) => (error as Error).message)).toBe('new new');
    expect(seen).toEqual(['k new', 'new new']);
  });

  it('refuses the 101st page, options of the transaction, and use after the end', async () => {
    const { space } = await spaceWith(['a', 'b']);
    const invalid = (message: string) => ({
      code: 'invalid_argument',
      message: expect.stringContaining(message) as string,
    });
    const scanning = (count: number) =>
      space.transaction(async (tx) => {
        tx.set('written', String(count));
        await Promise.all(Array.from({ length: count }, (_, n) => collect(tx.scan(`{t}${n}`))));
      });
    await scanning(100);
    await expect(scanning(101)).rejects.toMatchObject(invalid('100 pages'));
    expect((await space.get('written'))?.text()).toBe('100');
    await expect(space.transaction((tx) => tx.scan({ timeoutMs: 5 } as object))).rejects.toMatchObject(
      invalid('transaction()'),
    );
    const begun = await space.transaction(async (tx) => {
      const iterator = tx.scan()[Symbol.asyncIterator]();
      await iterator.next();
      return iterator;
    });
    await expect(begun.next()).rejects.toMatchObject(invalid('has ended'));
  });

  it('writes nothing if the function hides a failed page', async () => {
    const { space } = await spaceWith([]);
    const hiding = space.transaction(async (tx) => {
      await collect(tx.scan('x'.repeat(2000))).catch(() => undefined);
      tx.set('k', 'v');
    });
    await expect(hiding).rejects.toMatchObject({ code: 'invalid_key' });
    expect(await space.get('k')).toBeUndefined();
  });

  it('names the range when it gives up', async () => {
    const { space, outside, prefix } = await spaceWith([]);
    const losing = space.transaction(
      async (tx) => {
        await collect(tx.scan('hot/'));
        await outside.increment('hot/n');
        tx.set('seen', '');
      },
      { timeoutMs: 2000 },
    );
    await expect(losing).rejects.toThrow(`on the range "${prefix}hot/"`);
  });

  it('is fenced by a lock', async () => {
    const { space } = await spaceWith(['a']);
    const lock = await space.lock('job', { ttl: '1h' });
    const count = async (tx: Tx) => tx.set('count', String((await collect(tx.scan('a'))).length));
    await lock.transaction(count);
    await store.delete(lock.key);
    await expect(lock.transaction(count)).rejects.toMatchObject({ code: 'lock_lost' });
    expect((await space.get('count'))?.text()).toBe('1');
  });

  it('adds three of ten callers of two stores to a team of three', async () => {
    const { space, outside } = await spaceWith([]);
    const admitted = await Promise.all(
      Array.from({ length: 10 }, (_, n) =>
        (n % 2 === 0 ? space : outside).transaction(async (tx) => {
          if ((await collect(tx.scan('team/'))).length >= 3) return [];
          tx.set(`team/${n}`, '');
          return [`team/${n}`];
        }),
      ),
    );
    expect([admitted.flat().length, await listed(space.scan())]).toEqual([3, admitted.flat()]);
  });

  it.each([
    ['one range', 60, () => 'log/z'],
    ['overlapping ranges', 30, (n: number) => `log/z${n}`],
  ])('lets a burst of callers append to %s, with few runs each', async (_, callers, endOf) => {
    const { space } = await spaceWith([]);
    let runs = 0;
    const append = (n: number) =>
      space.transaction(async (tx) => {
        runs += 1;
        const [last] = await collect(tx.scan('log/', { end: endOf(n), reverse: true, limit: 1 }));
        tx.set(`log/${Number(last?.keyText.slice(4) ?? 1000) + 1}`, String(n));
      });
    await Promise.all(Array.from({ length: callers }, (_, n) => append(n)));
    expect(new Set((await collect(space.scan())).map(({ text }) => text())).size).toBe(callers);
    expect(runs).toBeLessThan(4 * callers);
  });
});

describe('tx.increment', () => {
  it('does not conflict with other writers of the counter, unless the function reads it', async () => {
    const { space, outside } = await spaceWith([]);
    const runsOf = async (reads: boolean): Promise<number> => {
      let runs = 0;
      await space.transaction(async (tx) => {
        tx.increment('n');
        tx.increment('n', 9n);
        if (reads) await tx.get('n');
        if ((runs += 1) === 1) await outside.increment('n', 100);
      });
      return runs;
    };
    expect([await runsOf(false), await runsOf(true), (await space.get('n'))?.text()]).toEqual([1, 2, '220']);
  });

  it('combines with the other writes to its key, and shows in gets and scans', async () => {
    const { space } = await spaceWith(['deleted', 'text']);
    await space.set('stored', '5');
    const keys = ['deleted', 'new', 'set', 'stored'];
    const seen = await space.transaction(async (tx) => {
      tx.delete('deleted');
      tx.set('set', '40', { ttl: '1h' });
      for (const key of keys) tx.increment(key, 2, key === 'new' ? { ttl: '1h' } : {});
      return [await collect(tx.scan({ end: 't' })), await tx.getMany(keys)];
    });
    const stored = await space.getMany(keys);
    for (const entries of [...seen, stored])
      expect(entries.map((entry) => entry?.text())).toEqual(['2', '2', '42', '7']);
    expect(stored.map((entry) => entry?.expiresAt !== undefined)).toEqual([false, true, true, false]);

    const refusals: [(tx: Tx) => unknown, string][] = [
      [(tx) => tx.increment('text'), 'not_an_integer'],
      [(tx) => [tx.set('k', '1.5'), tx.increment('k')], 'not_an_integer'],
      [(tx) => [tx.increment('k', 2n ** 62n), tx.increment('k', 2n ** 62n)], 'integer_overflow'],
      [(tx) => tx.increment('k', 0.5), 'invalid_argument'],
    ];
    for (const [run, code] of refusals) await expect(space.transaction(run)).rejects.toMatchObject({ code });
  });
});

it('every kind of increment can keep the lease of its key, or detach it', async () => {
  const increments: Record<string, (key: string, options: object) => Promise<unknown>> = {
    alone: (key, options) => space.increment(key, 1, options),
    batch: (key, options) => space.batch([{ op: 'increment', key, ...options }]),
    shared: (key, options) => Promise.all([0, 0, 0, 1].map((by) => space.increment(key, by, options))),
    transaction: (key, options) =>
      space.transaction(async (tx) => {
        await tx.getMany(['a', 'b', 'c', 'd']);
        tx.increment(key, options);
        const leased = [];
        for await (const { metadata } of tx.scan(key, { metadata: true })) leased.push(metadata?.leased);
        expect(leased).toEqual([key.startsWith('kept')]);
      }),
    txn: (key, options) => space.txn({ then: [{ op: 'increment', key, ...options }] }),
  };
  const { space } = await spaceWith([]);
  const lease = await space.lease({ ttl: '1h' });
  for (const [name, increment] of Object.entries(increments)) {
    for (const key of [`kept/${name}`, `plain/${name}`]) {
      await space.set(key, '1', { lease });
      await increment(key, { keepLease: key.startsWith('kept') });
      expect((await space.get(key))?.text()).toBe('2');
    }
  }
  await lease.revoke();
  expect(await listed(space.scan())).toEqual(Object.keys(increments).map((name) => `plain/${name}`));
});

it('every kind of put can keep the lease and the TTL of its key, or neither', async () => {
  const keep = { keepLease: true, keepTtl: true };
  const puts: Record<string, (space: Store, key: string, options: object) => Promise<unknown>> = {
    set: (space, key, options) => space.set(key, 'new', options),
    alone: (space, key, options) => space.set(key, 'new', { ...options, idempotencyKey: key }),
    update: (space, key, options) => space.update(key, () => 'new', { keepTtl: false, keepLease: false, ...options }),
    batch: (space, key, options) => space.batch([{ op: 'put', key, value: 'new', ...options }]),
    txn: (space, key, options) => space.txn({ then: [{ op: 'put', key, value: 'new', ...options }] }),
    transaction: (space, key, options) =>
      space.transaction(async (tx) => {
        await tx.getMany([key, 'a', 'b', 'c', 'd']);
        tx.set(key, 'first', options);
        tx.set(key, 'new', options);
      }),
  };
  const { space } = await spaceWith([]);
  const lease = await space.lease({ ttl: '1h' });
  for (const [name, put] of Object.entries(puts)) {
    for (const [key, options] of [[`kept/${name}`, keep] as const, [`plain/${name}`, {}] as const]) {
      await space.set(key, 'old', { lease, ttl: '1h' });
      await put(space, key, options);
      const entry = await space.get(key);
      expect([key, entry?.text(), entry?.expiresAt !== undefined]).toEqual([key, 'new', options === keep]);
    }
  }
  await space.update('created', () => 'new', { lease, keepLease: true });
  await space.transaction((tx) => [tx.set('twice', 'old', { lease }), tx.set('twice', 'new', keep)]);
  await space.set('plain/set', 'still detached', keep);
  await expect(space.set('k', 'v', { lease, keepLease: true })).rejects.toMatchObject({ code: 'invalid_argument' });
  await lease.revoke();
  expect(await listed(space.scan())).toEqual(
    Object.keys(puts)
      .map((name) => `plain/${name}`)
      .sort(),
  );
});
