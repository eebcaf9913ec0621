/** The transactions of `metadata.ts`. A value says which lease its write asked for, so `checkLease` needs no history. */
import type { Operation } from '../../../../src/core/kv/commands/operation.ts';
import { formatLeaseId, type LeaseId } from '../../../../src/core/kv/leases.ts';
import { isExpired, unconditional } from '../../../../src/core/kv/types.ts';
import { hourMs, type MomentChecker, type StoredKey } from '../checkers/moment-checker.ts';
import type { Random } from '../random.ts';
import { Violation } from '../violation.ts';

export const writeKinds = ['rename', 'rename', 'touch', 'put'] as const;
export type WriteKind = (typeof writeKinds)[number];

const names = ['a', 'b', 'c', 'd', 'e', 'f'];
/** These keys hold a counter, which is put with a lease and then incremented with `keepLease`. */
const counterKey = /[ef]$/;
const presentMin = 3;
const keepsLease = 'keepLease';
const noLease = 'none';
const newCounter = '0';

export function keysOf({ prefix }: MomentChecker): string[] {
  return names.map((name) => prefix + name);
}

/** Names each key at most once. It looks at the current state only to choose keys that make the write matter. */
export function drawWrites(random: Random, range: MomentChecker, kind: WriteKind, lease?: LeaseId): Operation[] {
  const keys = random.shuffle(keysOf(range));
  const present = keys.filter((key) => range.current.has(key));
  const absent = keys.filter((key) => !range.current.has(key));
  const put = (key: string): Operation =>
    counterKey.test(key)
      ? drawCount(random, key, range.current.has(key) ? undefined : lease)
      : drawPut(random, key, lease);
  if (present.length < presentMin) return absent.slice(0, presentMin).map(put);
  const some = present.slice(0, random.whole(1, 2));
  if (kind === 'put') return some.map(put);
  if (kind === 'touch') return some.map((key) => ({ type: 'touch', ...target(key), ttlMs: drawTtl(random) }));
  return [{ type: 'delete', ...target(present[0] as string) }, ...absent.slice(0, 1).map(put)];
}

/** A touch and a write with `keepLease` keep a key's lease, and any other write replaces it. */
export function checkLease(key: string, before: StoredKey | undefined, after: StoredKey, logTime: number): void {
  const isTouch = before?.revision === after.revision;
  if (!isTouch && after.value === newCounter && after.isLeased) return;
  const keeps = isTouch || after.value === keepsLease || /^[1-9]\d*$/.test(after.value);
  const expected = keeps ? before?.lease : after.value === noLease ? undefined : after.value;
  // An expired key is absent and has no lease to keep, unless a transaction had locked it in time.
  const mayBeNew = keeps && !isTouch && before !== undefined && isExpired(before, logTime);
  if (after.lease === expected || (mayBeNew && after.lease === undefined)) return;
  const write = `${isTouch ? 'a touch' : 'a write'} turned ${key} from ${JSON.stringify(before)}`;
  throw new Violation('leases', `${write} into ${JSON.stringify(after)}`, after.partition);
}

function drawPut(random: Random, key: string, lease: LeaseId | undefined): Operation {
  const ttlMs = random.chance(0.3) ? drawTtl(random) : 0;
  const put = { type: 'put', ...target(key), contentType: '', ttlMs } as const;
  const kind = random.pick(['attach', 'attach', 'keep', 'detach']);
  if (kind === 'keep') return { ...put, value: Buffer.from(keepsLease), keepLease: true };
  if (kind === 'detach' || lease === undefined) return { ...put, value: Buffer.from(noLease) };
  return { ...put, value: Buffer.from(formatLeaseId(lease)), lease };
}

function drawCount(random: Random, key: string, lease: LeaseId | undefined): Operation {
  const head = { ...target(key), ttlMs: random.chance(0.3) ? drawTtl(random) : 0 };
  if (lease === undefined) return { type: 'increment', ...head, by: 1n, keepLease: true };
  return { type: 'put', ...head, value: Buffer.from(newCounter), contentType: '', lease };
}

/** It ends during a read or soon after, or else lasts a number of hours by which a read can tell touches apart. */
function drawTtl(random: Random): number {
  return random.chance(0.4) ? Math.round(random.magnitude(1, 3000)) : random.whole(1, 24) * hourMs;
}

function target(key: string): Pick<Extract<Operation, { type: 'delete' }>, 'key' | 'conditions'> {
  return { key: Buffer.from(key), conditions: unconditional };
}
