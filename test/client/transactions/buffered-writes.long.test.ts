/** A transaction's buffered writes must have the effect of the same writes in sequence, here on an embedded store. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Entry, FlotillaError, ScanEntry, Store, Tx } from '../../../src/client/connect.ts';
import { open } from '../../../src/embedded/open.ts';
import type { Random } from '../../tools/simulator/random.ts';
import { seededRandom } from '../../seed.ts';

let store: Store;
let leases: string[];
beforeAll(async () => {
  // Fifty transactions run at once, which can exceed the default timeout on a busy machine.
  store = await open(undefined, { temporary: true, timeoutMs: 60_000 });
  leases = (await Promise.all([1, 2].map(() => store.leases.grant({ ttl: '1h' })))).map(({ id }) => id);
});
afterAll(() => store.close());

type Step = readonly [method: 'set' | 'setJson' | 'delete' | 'increment' | 'touch', key: string, ...rest: unknown[]];

const keys = ['a', 'b'];
const hourMs = 3_600_000;

function drawWrite(random: Random, key: string): Step {
  const ttl = random.pick([`${random.pick([1, 2, 3, 4])}h`, 5 * 3600]);
  const method = random.pick(['set', 'set', 'setJson', 'increment', 'increment', 'increment', 'delete'] as const);
  if (method === 'delete') return [method, key];
  if (method === 'increment')
    return [
      method,
      key,
      random.pick([1, -3, 7n]),
      { ...random.pick([{}, { ttl }]), ...random.pick([{}, { keepLease: true }, { keepLease: false }]) },
    ];
  const options = {
    ...random.pick([{}, { ttl }, { keepTtl: true }, { keepTtl: true }, { ttl, keepTtl: false }]),
    ...random.pick([{}, { lease: random.pick(leases) }, { keepLease: true }, { keepLease: true }]),
    ...random.pick([{}, {}, { contentType: random.pick(['text/x-count', '', 'Application/Octet-Stream']) }]),
  };
  return [method, key, method === 'setJson' ? 40 : random.pick(['5', '5', '-9', ' 012\n', 'text']), options];
}

/** `tx` has no `touch`, so touches only shape what is stored before the transaction. */
function drawStored(random: Random, key: string): Step[] {
  return random.pick([[], [drawWrite(random, key)], [drawWrite(random, key), ['touch', key, '9h'] as const]]);
}

function run(target: Store | Tx, [method, ...rest]: Step): unknown {
  return (target as unknown as Record<string, (...rest: unknown[]) => unknown>)[method]!(...rest);
}

const hours = (ms: number | undefined) => ms && Math.round(ms / hourMs);
const hoursLeft = ({ expiresAt }: Entry | ScanEntry) => hours(expiresAt && expiresAt.getTime() - Date.now());

async function viewOf(reader: Pick<Tx, 'getMany' | 'scan'>): Promise<unknown> {
  const got = (await reader.getMany(keys)).map((entry) => entry && [entry.text(), entry.contentType, hoursLeft(entry)]);
  const scanned = [];
  for await (const item of reader.scan({ metadata: true })) {
    const { contentType, ttlMs, leased } = item.metadata!;
    scanned.push([item.key, item.text(), contentType, hoursLeft(item), hours(ttlMs), leased]);
  }
  return { got, scanned };
}

/** Runs the steps, and returns the views after those in `looks` and at the end, or the code of the failure. */
async function outcomeOf(space: Store, stored: Step[], steps: Step[], looks: Step[], isBuffered: boolean) {
  for (const step of stored) await run(space, step);
  const runAll = async (target: Store | Tx): Promise<unknown[]> => {
    const views = [];
    for (const step of steps) {
      await run(target, step);
      if (looks.includes(step)) views.push(await viewOf(target));
    }
    return views;
  };
  try {
    const views = await (isBuffered ? space.transaction(runAll) : runAll(space));
    const attached = await Promise.all(leases.map(async (id) => (await space.leases.get(id, { keys: true }))?.keys));
    return { views, end: await viewOf(space), attached: attached.map((list) => list?.toSorted()) };
  } catch (error) {
    return { failed: (error as FlotillaError).code };
  }
}

async function compare(name: string, stored: Step[], steps: Step[], looks: Step[]): Promise<void> {
  const [buffered, inSequence] = await Promise.all(
    [true, false].map((isBuffered) =>
      outcomeOf(store.namespace(`${name}/${isBuffered}/`), stored, steps, looks, isBuffered),
    ),
  );
  const story = JSON.stringify({ stored, steps }, (_, field: unknown) =>
    typeof field === 'bigint' ? `${field}n` : field,
  );
  expect(buffered, `${name}: ${story}`).toEqual(inSequence);
  await store.deletePrefix(`${name}/`);
}

it('keeps the TTL that an increment gave to a new counter', () =>
  compare(
    'ttl',
    [],
    [
      ['increment', 'a', 1, { ttl: '1h' }],
      ['set', 'a', '5', { keepTtl: true }],
    ],
    [],
  ));

it('gives the TTL of an increment to a key whose put has kept none', () => {
  const steps: Step[] = [
    ['set', 'a', '5', { keepTtl: true }],
    ['increment', 'a', 1, { ttl: '1h' }],
    ['set', 'a', 'text', { keepTtl: true }],
  ];
  return compare('added', [['set', 'a', 'text']], steps, steps);
});

it.each([
  ['at the commit', 0],
  ['in gets and scans too', 1000],
])('has the effect of generated writes in sequence, %s', async (_, firstSeed) => {
  const runSeed = (seed: number): Promise<void> => {
    const random = seededRandom(`writes ${seed}`);
    const stored = keys.flatMap((key) => drawStored(random, key));
    const steps = Array.from({ length: random.pick([2, 3, 4, 6]) }, () =>
      drawWrite(random, random.pick(['a', ...keys])),
    );
    return compare(`seed${seed}`, stored, steps, firstSeed === 0 ? [] : steps.filter(() => random.pick([true, false])));
  };
  for (let seed = firstSeed; seed < firstSeed + 150; seed += 50)
    await Promise.all(Array.from({ length: 50 }, (_, n) => runSeed(seed + n)));
});

it('still writes 1,000 keys if each was incremented before', async () => {
  const space = store.namespace('many/');
  const writeAll = (options: { readonly ttl?: string }) => (tx: Tx) => {
    for (let n = 0; n < 1000; n += 1) {
      tx.increment(`k${n}`, options);
      tx.set(`k${n}`, 'v', { keepTtl: true });
    }
  };
  await expect(space.transaction(writeAll({ ttl: '1h' }))).rejects.toMatchObject({ code: 'invalid_argument' });
  await space.transaction(writeAll({}));
  expect(await space.count()).toBe(1000);
});
