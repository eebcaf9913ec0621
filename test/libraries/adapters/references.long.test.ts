/** Generated sequences of calls give the same results on each library's own store as on the adapter. */
import { promisify } from 'node:util';
import type { Options } from 'express-rate-limit';
import type { SessionData, Store as SessionStore } from 'express-session';
import * as fc from 'fast-check';
import type Keyv from 'keyv';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { FlotillaRateLimitStore } from '../../../src/libraries/adapters/express-rate-limit.ts';
import { FlotillaSessionStore } from '../../../src/libraries/adapters/express-session.ts';
import { KeyvFlotilla } from '../../../src/libraries/adapters/keyv.ts';
import { SimulatedStore } from './simulated-store.ts';
import { loadKeyv, loadRateLimit, loadSession, packageNames } from './versions.ts';

let simulated: SimulatedStore;
vi.mock('../../../src/client/connect.ts', () => ({ connect: () => simulated.client }));
beforeAll(() => void vi.useFakeTimers({ toFake: ['Date'], now: Date.UTC(2030, 0) }));
afterAll(() => void vi.useRealTimers());

/** Time passes before each call, with the cluster up or down. `instance` is one of two processes or namespaces. */
const common = {
  instance: fc.constantFrom(0, 1),
  afterMs: fc.constantFrom(0, 0, 500, 1000, 3000),
  down: fc.boolean(),
};

async function forSequences<Step>(step: fc.Arbitrary<Step>, run: (steps: Step[]) => Promise<void>): Promise<void> {
  const property = fc.property(fc.array(step, { maxLength: 40, size: 'max' }), run);
  await fc.assert(property, { numRuns: 100, plugins: [fc.beforeEach(() => void (simulated = new SimulatedStore()))] });
}

describe.each(packageNames['express-session'])('%s', (name) => {
  const calls = ['create', 'load', 'load', 'save', 'renew', 'touch', 'touch', 'all', 'length', 'destroy', 'clear'];
  const step = fc.record({
    ...common,
    call: fc.constantFrom(...calls),
    user: fc.constantFrom(0, 1),
    maxAge: fc.constantFrom(4000, 4000, 1000, 0, null),
  });
  type Held = SessionData & { visits?: number };
  const call = (store: SessionStore, method: keyof SessionStore, ...inputs: unknown[]): Promise<unknown> =>
    promisify(store[method] as (...all: unknown[]) => void).call(store, ...inputs);
  const plain = (value: unknown): unknown => JSON.parse(JSON.stringify(value ?? null));

  it('agrees with MemoryStore', () =>
    forSequences(step, async (steps) => {
      const { MemoryStore, Cookie } = loadSession(name);
      const memory = new MemoryStore();
      const ours = [0, 1].map(() => new FlotillaSessionStore(simulated.client));
      /** The session objects of requests in flight, on both stores, and the deadline that they last read or wrote. */
      const requests = new Map<string, { sessions: Held[]; deadline: number }>();
      const ids = ['a', 'b'];
      for (const { call: kind, instance, user, maxAge, afterMs, down } of steps) {
        simulated.pass(afterMs, { down });
        const stores = [memory, ours[instance]!];
        const id = ids[user]!;
        const request = requests.get(`${instance}${id}`);
        const hold = (sessions: Held[]) =>
          requests.set(`${instance}${id}`, { sessions, deadline: Number(sessions[0]!.cookie.expires ?? Infinity) });
        const onBoth = async (method: keyof SessionStore, inputs: (side: number) => unknown[] = () => []) => {
          const results = await Promise.all(stores.map((store, side) => call(store, method, ...inputs(side))));
          expect(plain(results[1]), method).toEqual(plain(results[0]));
          return results;
        };
        if (kind === 'create') {
          const sessions = stores.map(() => ({ cookie: Object.assign(new Cookie(), { maxAge }) }));
          await onBoth('set', (side) => [id, sessions[side]]);
          hold(sessions);
        } else if (kind === 'load') {
          const sessions = await onBoth('load', () => [id]);
          if (sessions[0] !== undefined) hold(sessions as Held[]);
        } else if (kind === 'all' || kind === 'length') {
          await onBoth(kind);
        } else if (kind === 'destroy' || kind === 'clear') {
          await onBoth(kind, () => (kind === 'destroy' ? [id] : []));
          // A documented difference: the id of a destroyed session cannot be saved again.
          for (const at of kind === 'destroy' ? [user] : [0, 1]) ids[at] = `${ids[at]!}+`;
        } else if (request !== undefined) {
          // A documented difference: a save does not revive a session that ended before the deadline it knows.
          if (kind !== 'touch' && Date.now() < request.deadline && !(await call(memory, 'get', id))) continue;
          for (const session of request.sessions) {
            if (kind !== 'save') Object.assign(session.cookie, { maxAge: session.cookie.originalMaxAge });
            session.visits = (session.visits ?? 0) + 1;
          }
          await onBoth(kind === 'touch' ? 'touch' : 'set', (side) => [id, request.sessions[side]]);
          if (kind !== 'touch') hold(request.sessions);
        }
        await onBoth('get', () => [id]);
      }
    }));
});

describe.each(packageNames['express-rate-limit'])('%s', (name) => {
  const step = fc.record({
    ...common,
    call: fc.constantFrom('increment', 'increment', 'increment', 'decrement', 'resetKey', 'resetAll'),
    key: fc.constantFrom('a', 'b'),
  });

  it('agrees with MemoryStore', () =>
    forSequences(step, async (steps) => {
      const memory = new (loadRateLimit(name).MemoryStore)();
      const ours = [0, 1].map(() => new FlotillaRateLimitStore(simulated.client, { prefix: 'rate-limit/' }));
      for (const store of [memory, ...ours]) store.init({ windowMs: 4000 } as Options);
      // Version 7 reports a window that has ended until it sweeps it.
      const current = async (key: string) => {
        const hits = await memory.get(key);
        return Number(hits?.resetTime) > Date.now() ? hits : undefined;
      };
      try {
        for (const { call, instance, key, afterMs, down } of steps) {
          simulated.pass(afterMs, { down });
          // A documented difference: a decrement starts no window.
          const skipped = call === 'decrement' && (await current(key)) === undefined;
          expect(await ours[instance]![call](key), call).toEqual(skipped ? undefined : await memory[call](key));
          expect(await ours[1 - instance]!.get(key)).toEqual(await current(key));
        }
      } finally {
        memory.shutdown();
      }
    }));
});

describe.each(packageNames.keyv)('%s', (name) => {
  const key = fc.constantFrom('k', 'l', 'x:k', 'x::k', 'ä/{k}');
  // No key is read in the millisecond of its deadline, in which the Map still has it.
  const entry = fc.record({
    key,
    value: fc.constantFrom<unknown>(1, ':text', null, { expires: 1e12 }, Buffer.of(255)),
    ttl: fc.constantFrom(undefined, 0, 750, 4250),
  });
  const calls = ['set', 'set', 'setMany', 'get', 'getMany', 'has', 'delete', 'deleteMany', 'iterator', 'clear'];
  const step = fc.record({
    ...common,
    call: fc.constantFrom(...calls),
    entries: fc.array(entry, { minLength: 1, maxLength: 3 }),
  });

  async function run(keyv: Keyv, call: string, entries: { key: string; value: unknown; ttl: number | undefined }[]) {
    const [first, keys] = [entries[0]!, entries.map((one) => one.key)];
    if (call === 'set') return keyv.set(first.key, first.value, first.ttl);
    if (call === 'setMany') return 'setMany' in keyv ? keyv.setMany(entries as never) : undefined;
    if (call === 'get') return keyv.get<unknown>(first.key);
    if (call === 'has') return keyv.has(first.key);
    if (call === 'getMany') return keyv.get(keys);
    if (call === 'clear') return keyv.clear();
    if (call === 'iterator') {
      const listed: [string, unknown][] = [];
      for await (const one of keyv.iterator!(undefined)) listed.push(one as [string, unknown]);
      return listed.toSorted(([one], [other]) => one.localeCompare(other));
    }
    // A documented difference: the Map of Keyv 5 counts an expired key as deleted, unless a read has removed it.
    if (name !== 'keyv-6') for (const one of keys) await keyv.get(one);
    return keyv.delete(call === 'delete' ? first.key : name === 'keyv-6' ? keys : [...new Set(keys)]);
  }

  it.each([{ namespaces: [{}, { namespace: 'a' }] }, { namespaces: [{ namespace: 'a' }, { namespace: 'a/b' }] }])(
    'agrees with a Map for each of $namespaces',
    ({ namespaces }) =>
      forSequences(step, async (steps) => {
        const Class = loadKeyv(name);
        const maps = namespaces.map((options) => new Class(new Map(), options));
        const ours = namespaces.map((options) => new Class(new KeyvFlotilla('simulated'), options));
        for (const { call, instance, entries, afterMs, down } of steps) {
          simulated.pass(afterMs, { down });
          expect(await run(ours[instance]!, call, entries), call).toEqual(await run(maps[instance]!, call, entries));
        }
      }),
  );
});
