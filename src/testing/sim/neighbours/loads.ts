/** The heavy loads. Most are those of `npm run bench -- neighbours`, on less data. */
import type { LeaseId } from '../../../core/kv/leases.ts';
import type { Lease } from '../../../server/service/leases/leases.ts';
import type { Random } from '../random.ts';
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
  readonly send: Send;
  readonly nowMs: () => number;
  readonly sleep: (ms: number) => Promise<void>;
}

/** The keys below `item/` that every run starts with. */
export const itemCount = 3000;
const batchKeys = 100;
const longTtlMs = 3_600_000;

export const loads = {
  async revoke({ send }) {
    const leases = await leaseEach(send, keysOf('revoked/', 1000), () => longTtlMs);
    const task: Load['task'] = (sendAs, caller) => sendAs(calls.revoke(leases[caller] as LeaseId));
    return { clients: 20, callers: leases.length, isBurst: true, task };
  },
  large() {
    const value = Buffer.alloc(1_000_000);
    return { clients: 1, callers: 16, task: (send, caller) => send(calls.set(`large/${caller}`, value)) };
  },
  small: ({ random }) => ({ clients: 16, callers: 2048, task: (send) => send(calls.set(anyItem(random))) }),
  batch: () => ({
    clients: 16,
    callers: 16,
    task: (send, caller) => send(calls.batch(keysOf(`batch/${caller % 4}/`, 1000))),
  }),
  scan: () => ({ clients: 8, callers: 16, task: (send) => send(calls.scan('item/', itemCount)) }),
  count: () => ({ clients: 8, callers: 16, task: (send) => send(calls.count('item/')) }),
  start: ({ random }) => ({
    clients: 100,
    callers: 100,
    isBurst: true,
    task(send, caller) {
      const mirrors = Array.from({ length: 5 }, () => send(calls.mirror(anyItem(random).slice(0, -2))));
      return Promise.all([leaseEach(send, [`started/${caller}`], () => longTtlMs), ...mirrors]);
    },
  }),
  async delete({ send }) {
    await fill(send, keysOf('deleted/', 5000));
    return { clients: 1, callers: 1, isBurst: true, task: (sendAs) => sendAs(calls.deletePrefix('deleted/')) };
  },
  hot: ({ random }) => ({
    clients: 64,
    callers: 512,
    task: (send) => send(random.chance(0.5) ? calls.get('item/0000') : calls.set('item/0000')),
  }),
  async expiry({ send, nowMs, sleep }) {
    const expiresAt = nowMs() + 10_000;
    const leftMs = (): number => Math.ceil(expiresAt - nowMs());
    await fill(send, keysOf('expiring/', 3000), leftMs);
    await leaseEach(send, keysOf('expiring/leased/', 300), leftMs);
    await sleep(leftMs());
    const task: Load['task'] = async (sendAs) => {
      while (((await sendAs(calls.count('expiring/'))) as Outcome & { count: number }).count > 0) await sleep(250);
    };
    return { clients: 1, callers: 1, isBurst: true, task };
  },
  /** More requests than `limits.requestsMax`, so the node refuses some all the time. */
  flood: ({ random }) => ({
    clients: 1,
    callers: 4500,
    isOnOneNode: true,
    task: (send) => send(random.chance(0.5) ? calls.get(anyItem(random)) : calls.set(anyItem(random))),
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

export function keysOf(prefix: string, count: number): readonly string[] {
  return Array.from({ length: count }, (_, number) => prefix + String(number).padStart(4, '0'));
}

export function anyItem(random: Random): string {
  return `item/${String(random.whole(0, itemCount - 1)).padStart(4, '0')}`;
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
