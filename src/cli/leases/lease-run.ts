/** Runs the `flotilla lease` commands. */
import type { LeaseInfo } from '../../client/connect.ts';
import { definedOnly, keyInJson } from '../keys/run.ts';
import { resolveToken } from '../auth/token-name.ts';
import { exitCodes, printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { Interruption } from '../terminal/interruption.ts';
import { table } from '../terminal/table.ts';
import { escapeField } from '../terminal/escape.ts';

export interface GrantFlags extends ClientFlags {
  readonly ttl?: string;
  readonly near?: string;
}

/** Prints only the id, so that a script can capture it. */
export function runGrant(ttl: string, flags: GrantFlags): Promise<void> {
  return withStore(flags, async ({ leases }) => {
    const lease = await leases.grant(definedOnly({ ttl, near: flags.near }));
    return printLines(flags, lease, [lease.id]);
  });
}

export function runKeepAlive(id: string, flags: ClientFlags & { readonly once?: boolean }): Promise<void> {
  return withStore(flags, async ({ leases }) => {
    if (flags.once === true) {
      const lease = await leases.keepAlive(id);
      return printLines(flags, lease, [`renewed for ${seconds(lease.ttlMs)}`]);
    }
    const interruption = new Interruption();
    const lease = await leases.resume(id);
    await printLines(flags, { id, ttlMs: lease.ttlMs }, [`renewing for ${seconds(lease.ttlMs)} at a time`]);
    await interruption.orLoss(lease.signal);
    return lease.abandon();
  });
}

export function runGet(id: string, flags: ClientFlags & { readonly keys?: boolean }): Promise<void> {
  return withStore(flags, async ({ leases }) => {
    const lease = await leases.get(id, { keys: flags.keys === true });
    if (lease === undefined) return notFound(id);
    if (lease.moreKeys === true) {
      printNotice('the lease has more keys than are listed');
      process.exitCode = exitCodes.other;
    }
    const keys = lease.keys === undefined ? [] : ['', 'KEY', ...lease.keys.map((key) => escapeField(key))];
    return printLines(flags, { ...lease, keys: lease.keys?.map(keyInJson) }, [...leaseLines([lease]), ...keys]);
  });
}

export function runList(flags: ClientFlags): Promise<void> {
  return withStore(flags, async ({ leases }) => {
    const all = await leases.list();
    return printLines(flags, all, leaseLines(all));
  });
}

export function runRevoke(id: string, flags: ClientFlags): Promise<void> {
  return withStore(flags, async ({ leases }) => {
    const { revoked } = await leases.revoke(id);
    return revoked ? printLines(flags, { id, revoked }, ['revoked']) : notFound(id);
  });
}

export function runRevokeAll(token: string, flags: ClientFlags): Promise<void> {
  return withStore(flags, async ({ auth, leases }) => {
    // An id wins over a name. That of a revoked token is no longer listed but may own leases, so it is tried first.
    const byId = /^[0-9a-f]{16}$/.test(token) ? await leases.revokeAll(token) : undefined;
    const owner = byId !== undefined && byId.revoked > 0 ? token : await resolveToken(auth, token);
    const { revoked } = byId !== undefined && owner === token ? byId : await leases.revokeAll(owner);
    return printLines(flags, { owner, revoked }, [`revoked ${revoked} ${revoked === 1 ? 'lease' : 'leases'}`]);
  });
}

function leaseLines(leases: readonly LeaseInfo[]): string[] {
  const rows = leases.map(({ id, ttlMs, remainingMs, owner }) => [
    id,
    seconds(ttlMs),
    seconds(remainingMs),
    owner ?? '-',
  ]);
  return table([['ID', 'TTL', 'REMAINING', 'OWNER'], ...rows]);
}

function seconds(ms: number): string {
  return `${Math.floor(ms / 100) / 10}s`;
}

function notFound(id: string): void {
  printNotice(`lease ${JSON.stringify(id)} has ended or never existed`);
  process.exitCode = exitCodes.notFound;
}
