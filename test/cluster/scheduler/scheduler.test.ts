import { describe, expect, test } from 'vitest';
import type { Account } from '../../../src/cluster/scheduler/account.ts';
import type { RangeSlot } from '../../../src/cluster/scheduler/range-queue.ts';
import { Scheduler } from '../../../src/cluster/scheduler/scheduler.ts';
import { WriteAdmission } from '../../../src/cluster/scheduler/write-admission.ts';
import { defaults, type Config } from '../../../src/config/config.ts';
import { settle, VirtualClock } from '../virtual-clock.ts';

const client = (name: string, owner = 'owner'): Account => ({ owner, client: name, connection: '1' });
const [heavy, light] = [client('heavy'), client('light')];

function node(changed: { limits?: Partial<Config['limits']>; raft?: Partial<Config['raft']>; threads?: number } = {}) {
  const clock = new VirtualClock();
  const limits = { ...defaults.limits, ...changed.limits };
  const scheduled: (() => void)[] = [];
  const scheduler = new Scheduler({
    config: { ...defaults, limits, raft: { ...defaults.raft, ...changed.raft } },
    clock,
    schedule: (callback) => void scheduled.push(callback),
    threads: changed.threads ?? 8,
    admission: new WriteAdmission({ limits, now: () => clock.monotonicMs() }),
    pendingBytes: () => 0,
    farthestMs: () => 0,
    wakeWrites: () => undefined,
  });
  const { requests, ranges } = scheduler;
  const started: string[] = [];
  const refused: string[] = [];
  const slots: RangeSlot[] = [];
  const turn = (): void => {
    for (const callback of scheduled.splice(0)) callback();
  };
  return {
    clock,
    scheduler,
    started,
    refused,
    slots,
    /** Ends a turn of the event loop. */
    turn,
    /** Ends this turn, and the next one after `ms`. */
    longTurn: async (ms: number): Promise<void> => {
      turn();
      await clock.advance(ms);
      turn();
    },
    send: (account: Account, count = 1, { cost = 1, readsRanges = false, isRenewal = false } = {}): void => {
      const start = (): void => void started.push(account.client);
      const refuse = (reason: string): void => {
        requests.end(account);
        refused.push(reason);
      };
      for (let sent = 0; sent < count; sent += 1) {
        requests.begin(account);
        const reason = requests.overload(account, isRenewal);
        if (reason !== undefined) refuse(reason);
        else if (requests.maybeStart(account, { cost, readsRanges })) start();
        else requests.wait({ account, cost, readsRanges, giveUpAt: clock.monotonicMs() + 1000, start, refuse });
      }
    },
    read: (account: Account, count: number, keys: number): void => {
      const take = (slot: RangeSlot | string): unknown =>
        typeof slot === 'string' ? refused.push(slot) : slots.push(slot);
      for (let sent = 0; sent < count; sent += 1) {
        const read = { account, keys, giveUpAt: clock.monotonicMs() + 1000 };
        const slot = ranges.maybeTake(read);
        if (slot === undefined) void ranges.wait(read).then(take);
        else take(slot);
      }
    },
  };
}

describe('requests', () => {
  test('of a flood start over several turns, and a light one at once', () => {
    const { send, turn, started } = node();
    send(heavy, 2000);
    expect(started.length).toBe(512);
    send(light);
    expect(started.at(-1)).toBe('light');
    for (let turns = 0; turns < 3; turns += 1) turn();
    expect(started.length).toBe(2001);
  });

  test.each([
    { turnMs: 8, starts: 512 },
    { turnMs: 16, starts: 256 },
    { turnMs: 100, starts: 128 },
  ])('start $starts in a turn after a light caller has met one of $turnMs ms', async ({ turnMs, starts }) => {
    const { send, turn, longTurn, started } = node();
    send(heavy, 3000);
    send(light);
    await longTurn(turnMs);
    started.length = 0;
    turn();
    expect(started.length).toBe(starts);
  });

  test('get long turns again once the light caller has left', async () => {
    const { send, turn, longTurn, started, clock, scheduler } = node();
    send(heavy, 100);
    send(light);
    await longTurn(100);
    for (let period = 0; period < 5; period += 1) {
      await clock.advance(250);
      scheduler.turnWrites();
    }
    send(heavy, 2000);
    started.length = 0;
    turn();
    expect(started.length).toBe(512);
  });

  test('that are small do not wait for a round of the callers with large ones', () => {
    const { send, turn, started } = node();
    for (let name = 0; name < 200; name += 1) send(client(`starting ${name}`), 2, { cost: 32 });
    send(light, 60);
    turn();
    expect(started.filter((name) => name === 'light').length).toBe(60);
  });

  test('are dropped at their deadline, with the share of their caller', async () => {
    const { send, turn, started, refused, clock, scheduler } = node();
    send(heavy, 600);
    await clock.advance(400);
    expect(scheduler.readings().requests).toMatchObject({ waiting: 88, longestWaitMs: 400 });
    await clock.advance(600);
    turn();
    expect([started.length, refused.length]).toEqual([512, 88]);
    expect(refused[0]).toContain("this caller has used its share: it has 600 of this node's 600 requests");
    expect(scheduler.readings().requests).toEqual({
      waiting: 0,
      longestWaitMs: 0,
      waited: 88,
      waitedMs: 88_000,
      refused: 88,
    });
  });

  test('pause while connections are accepted, but not for long', async () => {
    const { send, turn, started, clock, scheduler } = node();
    send(heavy, 3000);
    turn();
    started.length = 0;
    scheduler.accepted();
    turn();
    expect(started.length).toBe(0);
    await clock.advance(100);
    scheduler.accepted();
    turn();
    expect(started.length).toBe(512);
  });
});

describe('beyond the limit of requests', () => {
  test('the heavy caller is refused, and the light one is not', () => {
    const { send, refused } = node({ limits: { requestsMax: 100 } });
    send(heavy, 101);
    expect(refused).toEqual([
      "more than 100 requests are in flight, and this caller has used its share: it has 101 of this node's 101 requests",
    ]);
    send(light, 20);
    expect(refused.length).toBe(1);
  });

  test('a token is not refused for the many clients of another', () => {
    const { send, refused } = node({ limits: { requestsMax: 1000 } });
    for (let name = 0; name < 20; name += 1) send(client(String(name), 'crowd'), 50);
    send(client('one', 'other'), 200);
    expect(refused).toEqual([]);
  });

  test('a crowd of light callers has a reserve, and renewals have a further one', () => {
    const { send, refused } = node({ limits: { requestsMax: 100 } });
    for (let name = 0; name < 151; name += 1) send(client('', String(name)));
    expect(refused.length).toBe(1);
    send(light, 51, { isRenewal: true });
    expect(refused.length).toBe(2);
  });
});

describe('the client names of a token', () => {
  const other = client('other', 'other');
  /** The name of each of 640 steps. */
  const even: Record<string, (step: number) => string> = {
    'no name': () => '',
    '16 names in turn': (step) => `${step % 16}`,
    'a name for each step': (step) => `${step}`,
  };
  const namings: typeof even = {
    ...even,
    'one name after another': (step) => `${Math.floor(step / 40)}`,
    'a heavy name, and then new ones': (step) => (step < 400 ? 'heavy' : `${step}`),
  };
  const accountsOf = (nameOf: (step: number) => string): Account[] =>
    Array.from({ length: 640 }, (_, step) => client(nameOf(step)));

  test.each(Object.entries(even))('get it no more requests in flight: %s', (_, nameOf) => {
    const { send, scheduler } = node({ limits: { requestsMax: 400 } });
    for (const account of accountsOf(nameOf)) send(account);
    expect(scheduler.requests.inFlight).toBe(400);
  });

  test.each(Object.entries(namings))('leave another token its whole reserve: %s', (_, nameOf) => {
    const { send, refused } = node({ limits: { requestsMax: 400 } });
    for (const account of accountsOf(nameOf)) send(account);
    expect(refused.length).toBeGreaterThanOrEqual(140);
    refused.length = 0;
    send(other, 201);
    expect(refused.length).toBe(1);
  });

  test('do not get its own light client refused', () => {
    const { send, refused } = node({ limits: { requestsMax: 400 } });
    for (const account of accountsOf((step) => `${step % 16}`)) send(account);
    expect(refused[0]).toContain("it has 26 of this node's 401 requests, and its token or address has 401");
    refused.length = 0;
    send(light, 10);
    expect(refused).toEqual([]);
  });

  test.each(Object.entries(namings))('neither delay a light token nor lengthen the turns: %s', async (_, nameOf) => {
    const { send, turn, longTurn, started } = node();
    send(other);
    for (const account of [...accountsOf(nameOf), ...accountsOf(nameOf)]) send(account);
    send(other);
    await longTurn(100);
    started.length = 0;
    turn();
    for (const account of accountsOf((step) => `new ${nameOf(step)}`)) send(account);
    expect(started.length).toBeLessThanOrEqual(128 + 16);
    send(other);
    expect(started.at(-1)).toBe('other');
  });

  test('get it no more slots for reads than a light client has', async () => {
    const { send, read, longTurn, slots } = node();
    read(heavy, 1, 1000);
    slots.pop()?.release(1000);
    send(other);
    await longTurn(100);
    read(heavy, 10, 1000);
    for (let name = 0; name < 20; name += 1) read(client(`${name}`), 1, 300);
    await settle();
    expect(slots.length).toBe(1 + 2);
  });

  test('still let its light client pass the queue beside another token', () => {
    const { send, turn, started } = node();
    send(other, 1000);
    send(heavy, 1000);
    turn();
    send(light, 10);
    expect(started.filter((name) => name === 'light').length).toBe(10);
  });
});

describe('range reads', () => {
  test.each([
    [8, 6],
    [4, 2],
    [1, 1],
  ])('leave the log some of %i threads, and one to a light read', async (threads, expected) => {
    const { read, slots } = node({ threads });
    read(heavy, 20, 10);
    read(light, 2, 10);
    await settle();
    expect(slots.length).toBe(expected + 1);
  });

  test('of full pages run one at a time while a light caller waits', async () => {
    const { send, read, turn, longTurn, slots } = node();
    read(heavy, 1, 1000);
    slots.pop()?.release(1000);
    send(light);
    await longTurn(100);
    read(heavy, 10, 1000);
    turn();
    await settle();
    expect(slots.length).toBe(1);
  });

  test('that wait hold back new scans, but not all of them and not a short listing', async () => {
    const { send, read, turn, started, slots, clock } = node();
    read(heavy, 100, 100);
    send(heavy, 10, { cost: 126, readsRanges: true });
    send(light, 1, { cost: 2, readsRanges: true });
    turn();
    expect(started).toEqual(['heavy', 'light']);
    await clock.advance(100);
    slots.pop()?.release(100);
    turn();
    expect(started).toEqual(['heavy', 'light', 'heavy']);
    // The reads have now waited for longer than the time since that start.
    await clock.advance(300);
    slots.pop()?.release(100);
    turn();
    expect(started.length).toBe(3);
  });
});

test('large writes are forwarded a few at a time, also if their leader never responds', async () => {
  const { scheduler, clock } = node();
  const places: unknown[] = [];
  for (let count = 0; count < 40; count += 1) {
    void scheduler.forwards.take(heavy, 1_000_000, clock.monotonicMs() + 3000).then((place) => places.push(place));
  }
  await settle();
  expect(places.length).toBe(9);
  await clock.advance(1000);
  scheduler.turnWrites();
  await settle();
  expect(places.length).toBe(18);
  await clock.advance(2000);
  expect(places.at(-1)).toMatch(/^too many large writes wait to be forwarded, and this caller has used its share/);
});
