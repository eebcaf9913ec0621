/** Runs `flotilla lock`, `flotilla locks` and `flotilla elect`. */
import { hostname } from 'node:os';
import { parseTtl } from '../../api/ttl.ts';
import type { Lock, LockHolder } from '../../client/connect.ts';
import { leaseLimits } from '../../client/leases/limits.ts';
import { releaseAfterWork } from '../../client/leases/while-holding.ts';
import { definedOnly } from '../keys/run.ts';
import { refusePattern, type LiteralFlags } from '../keys/pattern.ts';
import { exitCodes, printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { forwardSignals } from '../child/forward-signals.ts';
import { hasGroups, runGuarded } from '../child/guarded-command.ts';
import { Interruption } from '../terminal/interruption.ts';
import { table } from '../terminal/table.ts';
import { escapeField } from '../terminal/escape.ts';

/** Times are in ms. */
export interface LockFlags extends ClientFlags {
  readonly ttl?: string;
  readonly wait?: number;
  readonly try?: boolean;
  readonly value?: string;
  readonly killAfter?: number;
}

export interface LocksFlags extends ClientFlags, LiteralFlags {
  readonly prefix?: string;
}

export interface ElectFlags extends LockFlags {
  readonly observe?: boolean;
}

/** Closing the store releases the lock, on every path. */
export function runLock(name: string, command: readonly string[], flags: LockFlags): Promise<void> {
  return withStore(flags, async (store) => {
    const { ttl, value = `${hostname()}:${process.pid}` } = flags;
    const timeoutMs = flags.try === true ? 0 : flags.wait;
    const interruption = new Interruption();
    const { signal } = interruption;
    const lock = await store.lock(name, definedOnly({ ttl, timeoutMs, value, signal })).catch((error: unknown) => {
      if (!signal.aborted) throw error;
    });
    if (lock === undefined || signal.aborted) {
      process.exitCode = interruption.exitCode;
    } else if (command.length > 0) {
      process.exitCode = await runCommand(lock, command, flags);
      // Only now: the next holder must not start while the command is stopping.
      if (lock.signal.aborted) await lock[Symbol.asyncDispose]();
      else await releaseAfterWork(lock);
    } else {
      await printLines(flags, { name, token: lock.token, key: lock.key }, [String(lock.token)]);
      await interruption.orLoss(lock.signal);
    }
  });
}

async function runCommand(lock: Lock, command: readonly string[], { ttl, killAfter }: LockFlags): Promise<number> {
  const ttlMs = parseTtl(ttl ?? '') ?? leaseLimits.leaseTtlDefault * 1000;
  const result = await runGuarded({
    command,
    environment: {
      FLOTILLA_LOCK_NAME: lock.name,
      FLOTILLA_LOCK_TOKEN: String(lock.token),
      FLOTILLA_LOCK_KEY: lock.key,
    },
    stop: lock.signal,
    // Within the margin by which the signal precedes the lease's expiry.
    killAfterMs: killAfter ?? (ttlMs * leaseLimits.leaseMarginShare) / 2,
    onStarting: (send) => {
      forwardSignals(send);
      // Ctrl-Z would stop the renewals, but not the command.
      if (hasGroups) process.on('SIGTSTP', () => printNotice('cannot be suspended while it holds a lock'));
    },
  });
  if (!lock.signal.aborted) return result;
  printNotice(`${(lock.signal.reason as Error).message} The command was stopped, unless it had just finished.`);
  return exitCodes.lost;
}

export function runLocks(name: string | undefined, flags: LocksFlags): Promise<void> {
  return withStore(flags, async (store) => {
    await refusePattern(store, flags.prefix, flags);
    const found =
      name === undefined ? await store.locks.list({ prefix: flags.prefix ?? '' }) : [await store.locks.get(name)];
    const rows = found.map(({ name: own, holder, waiters }) =>
      [own, holder?.token ?? '-', holder?.lease ?? '-', waiters, holder?.value ?? '-'].map(String),
    );
    const json = found.map((lock) => ({ ...lock, holder: lock.holder ?? null }));
    const lines = table([['NAME', 'TOKEN', 'LEASE', 'WAITERS', 'VALUE'], ...rows]);
    return printLines(flags, name === undefined ? json : (json[0] as object), lines);
  });
}

export function runLeader(name: string, flags: ClientFlags): Promise<void> {
  return withStore(flags, async (store) => {
    const leader = await store.election(name).leader();
    if (leader !== undefined) return printLeader(name, leader, flags);
    printNotice(`election ${JSON.stringify(name)} has no leader`);
    return (process.exitCode = exitCodes.notFound);
  });
}

export function runObserve(name: string, flags: ClientFlags): Promise<void> {
  return withStore(flags, async (store) => {
    for await (const leader of store.election(name).observe({ signal: new Interruption().signal })) {
      if (!(await printLeader(name, leader, flags))) return;
    }
  });
}

/** An empty line means that there is no leader. */
function printLeader(name: string, leader: LockHolder | undefined, flags: ClientFlags): Promise<boolean> {
  return printLines(flags, { name, leader: leader ?? null }, [escapeField(leader?.value ?? '')]);
}
