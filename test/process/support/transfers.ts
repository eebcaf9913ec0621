/** Transfers between the accounts under `bank/`, whose balances add up to zero between transactions. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import type { Mirror, Store } from '../../../src/client/connect.ts';
import { seededRandom } from '../../seed.ts';
import { loadResumed } from './load-pause.ts';

const accounts = 24;
/** At full speed, the callers would take the CPU time of the restart or the split for which a test waits. */
const callerRestMs = 20;

/** Each transfer also writes a receipt, and every third one a key outside `bank/`. */
export function startTransfers(store: Store, callers: number) {
  const random = seededRandom('transfers');
  const receipts: string[] = [];
  let begun = 0;
  let isStopped = false;
  const transfer = async (): Promise<void> => {
    const amount = (begun += 1);
    const from = random.whole(0, accounts - 1);
    const to = (from + random.whole(1, accounts - 1)) % accounts;
    const receipt = `bank/receipt/${amount}`;
    await store.txn({
      then: [
        ...(amount % 3 === 0 ? [{ op: 'put', key: `audit/${amount}`, value: '' } as const] : []),
        { op: 'increment', key: `bank/account/${from}`, by: -amount },
        { op: 'increment', key: `bank/account/${to}`, by: amount },
        { op: 'put', key: receipt, value: '0' },
      ],
    });
    receipts.push(receipt);
  };
  const load = Promise.all(
    Array.from({ length: callers }, async () => {
      while (!isStopped) {
        await transfer();
        await sleep(callerRestMs);
        await loadResumed();
      }
    }),
  );
  const errors: unknown[] = [];
  const finished = load.catch((error: unknown) => errors.push(error));
  onTestFinished(() => void (isStopped = true));
  return {
    /** The receipts of the acknowledged transfers. */
    receipts,
    /** Waits until the mirror has the receipt of a transfer that begins after the call. */
    advance: async (mirror: Mirror): Promise<void> => {
      const receipt = `bank/receipt/${begun + 2 * callers}`;
      await expect.poll(() => errors.length > 0 || mirror.has(receipt)).toBe(true);
      expect(errors).toEqual([]);
    },
    stop: async (): Promise<void> => {
      isStopped = true;
      await finished;
      expect(errors).toEqual([]);
    },
  };
}

export function totalOf(mirror: Mirror): number {
  const balances = mirror.values().filter(({ key }) => String(key).startsWith('bank/account/'));
  return balances.reduce((total, { text }) => total + Number(text()), 0);
}

/** Collects the totals that the mirror's listeners and a timer see from now on. */
export function watchTotals(mirror: Mirror): Set<number> {
  const totals = new Set<number>();
  const look = (): void => void totals.add(totalOf(mirror));
  look();
  mirror.on('change', look).on('transaction', look);
  const timer = setInterval(look, 5);
  onTestFinished(() => clearInterval(timer));
  return totals;
}

/** Checks that `sync` brings every transfer that was acknowledged before it. */
export async function expectSynced(mirror: Mirror, receipts: readonly string[]): Promise<void> {
  const acknowledged = [...receipts];
  await mirror.sync();
  expect(acknowledged.filter((receipt) => !mirror.has(receipt))).toEqual([]);
}
