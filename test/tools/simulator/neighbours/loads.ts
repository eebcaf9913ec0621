/** The heavy loads. Most are those of `npm run bench -- neighbours`, on less data. */
import type { LeaseId } from '../../../../src/core/kv/leases.ts';
import type { Lease } from '../../../../src/server/service/leases/leases.ts';
import type { Random } from '../random.ts';
import { sleep } from '../workload/client.ts';
import type { SimScheduler } from '../world/scheduler.ts';
import { calls, smallValue, type Call, type Outcome } from './calls.ts';

export interface Load {
  readonly clients: number;
  /** They are spread over the clients. Each has its own connection, and one task in flight. */
  readonly callers: number;
  /** Each caller does its task once. Otherwise it repeats it while the load lasts. */
  readonly isBurst?: true;
  /** All callers use one node. Otherwise they are spread over all. */
  readonly isOnOneNode?: true;
  readonly task: (send: Send, caller: number) => Promise<unknown>;
}

/** Repeats a call at once until it succeeds. */
export type Send = (call: Call) => Promise<Outcome>;

export interface Preparation {
  readonly random: Random;
  readonly scheduler: SimScheduler;
  readonly send: Send;
  /** Multiplies the load's keys, callers and bytes. */
  readonly scale: number;
  /** Receives the function that closes each watch. */
  readonly onWatch: (close: () => void) => void;
}

/** The keys below `item/` that every load starts with. */
const itemCount = 3000;
const batchKeys = 100;
const largeCallers = 16;
const largeBytes = 1_000_000;
const deletedKeys = 5000;
const longTtlMs = 3_600_000;
const shortTtlMs = 1000;

export const loads = {
  /** Revokes many leases at once. */
  async revoke({ send, scale }) {
    const leases = await leaseEach(send, keysOf('revoked/', 1000 * scale), () => longTtlMs);
    const task: Load['task'] = (sendAs, caller) => sendAs(calls.revoke(leases[caller] as LeaseId));
    return { clients: 20, callers: leases.length, isBurst: true, task };
  },
  /** Keeps a few sets of large values in flight. */
  large({ scale }) {
    const value = Buffer.alloc(Math.ceil(largeBytes * scale));
    return { clients: 1, callers: largeCallers, task: (send, caller) => send(calls.set(`large/${caller}`, value)) };
  },
  /** Keeps many small sets in flight. */
  small: ({ random, scale }) => ({
    clients: 16,
    callers: Math.ceil(2048 * scale),
    task: (send) => send(calls.set(anyItem(random, scale))),
  }),
  batch: ({ scale }) => ({
    clients: 16,
    callers: 16,
    task: (send, caller) => send(calls.batch(keysOf(`batch/${caller % 4}/`, 1000 * scale))),
  }),
  scan: () => ({ clients: 8, callers: 16, task: (send) => send(calls.scan('item/', itemCount)) }),
  count: () => ({ clients: 8, callers: 16, task: (send) => send(calls.count('item/')) }),
  /** Starts many clients at once, each with a lease and five mirrors. */
  start: ({ random, scale, onWatch }) => ({
    clients: 100,
    callers: Math.ceil(100 * scale),
    isBurst: true,
    task(send, caller) {
      const mirror = (): Promise<Outcome> => send(calls.mirror(anyItem(random, scale).slice(0, -2), onWatch));
      const mirrors = Array.from({ length: 5 }, mirror);
      return Promise.all([leaseEach(send, [`started/${caller}`], () => longTtlMs), ...mirrors]);
    },
  }),
  async delete({ send, scale }) {
    await fill(send, keysOf('deleted/', deletedKeys * scale));
    return { clients: 1, callers: 1, isBurst: true, task: (sendAs) => sendAs(calls.deletePrefix('deleted/')) };
  },
  /** Keeps many gets and sets of one key in flight. */
  hot: ({ random, scale }) => ({
    clients: 64,
    callers: Math.ceil(512 * scale),
    task: (send) => send(random.chance(0.5) ? calls.get('item/0000') : calls.set('item/0000')),
  }),
  /** Lets many keys and leases expire at once. */
  async expiry({ scheduler, send, scale }) {
    const expiresAt = scheduler.now() + Math.max(2 * shortTtlMs, 10_000 * scale);
    const leftMs = (): number => Math.max(shortTtlMs, Math.ceil(expiresAt - scheduler.now()));
    await fill(send, keysOf('expiring/', 3000 * scale), leftMs);
    await leaseEach(send, keysOf('expiring/leased/', 300 * scale), leftMs);
    await sleep(scheduler, leftMs());
    const count = (sendAs: Send): Promise<Outcome> => sendAs(calls.count('expiring/'));
    const task: Load['task'] = async (sendAs) => {
      while (((await count(sendAs)) as Outcome & { count: number }).count > 0) await sleep(scheduler, 250);
    };
    return { clients: 1, callers: 1, isBurst: true, task };
  },
  /** More requests than `limits.requestsMax`, so the node refuses some all the time. */
  flood: ({ random, scale }) => ({
    clients: 1,
    callers: Math.ceil(4500 * scale),
    isOnOneNode: true,
    task: (send) => send(random.chance(0.5) ? calls.get(anyItem(random, scale)) : calls.set(anyItem(random, scale))),
  }),
} satisfies Record<string, (preparation: Preparation) => Load | Promise<Load>>;

export type LoadName = keyof typeof loads;
export const loadNames = Object.keys(loads) as readonly LoadName[];

/** Runs beside every load: one caller through each node, whose few steps are costly and involve every leader. */
export const mediumLoad: Load = {
  clients: 3,
  callers: 3,
  async task(send) {
    await send(calls.scan('item/', 1000));
    await send(calls.batch(keysOf('medium/', batchKeys)));
  },
};

/** At most this much is stored by the whole load. */
export function storedBytes(name: LoadName): number {
  return (itemCount + deletedKeys) * smallValue.length + (name === 'large' ? largeCallers * largeBytes : 0);
}

export function keysOf(prefix: string, count: number): readonly string[] {
  return Array.from({ length: Math.ceil(count) }, (_, number) => prefix + String(number).padStart(4, '0'));
}

export function itemsOf(scale: number): readonly string[] {
  return keysOf('item/', itemCount * scale);
}

export function anyItem(random: Random, scale: number): string {
  return `item/${String(random.whole(0, Math.ceil(itemCount * scale) - 1)).padStart(4, '0')}`;
}

export async function fill(send: Send, keys: readonly string[], ttlMs = (): number => 0): Promise<void> {
  for (let at = 0; at < keys.length; at += batchKeys) await send(calls.batch(keys.slice(at, at + batchKeys), ttlMs()));
}

/** Grants a lease for each key, and attaches the key to it. */
export async function leaseEach(send: Send, keys: readonly string[], ttlMs: () => number): Promise<LeaseId[]> {
  const leaseOne = async (key: string): Promise<LeaseId> => {
    const { id } = (await send(calls.grant(ttlMs()))) as Lease;
    await send(calls.set(key, smallValue, id));
    return id;
  };
  const leases: LeaseId[] = [];
  for (let at = 0; at < keys.length; at += batchKeys) {
    leases.push(...(await Promise.all(keys.slice(at, at + batchKeys).map(leaseOne))));
  }
  return leases;
}
