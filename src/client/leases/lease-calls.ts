/** Calls on leases by id. */
import type { ResponseBody } from '../../api/schemas.ts';
import { jsonOf } from '../calls/responses.ts';
import { isLeaseId, optionCheckers } from '../arguments/arguments.ts';
import type { LeaseConnection } from './connection.ts';
import { invalidArgument, hasCode } from '../flotilla-error.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type { CallOptions } from '../options.ts';
import { keyBytes } from '../calls/request-parts.ts';
import { keyOf } from '../keys/values.ts';
import { leasePath } from './keeper.ts';
import type { LeaseState } from './lease-state.ts';
import { Lease } from './lease.ts';
import type { GetLeaseOptions, LeaseInfo, LeaseOptions, LeaseTerm } from '../options/leases.ts';
import { anyPartition, change, homeOf, list, read } from './requests.ts';

type ListedLease = ResponseBody<'leases'>['leases'][number];

/** One request revokes thousands of leases and deletes their keys. */
const revokeAllTimeoutMsMin = 30_000;

/** Available as `store.leases`. Only `resume` renews a lease in the background. */
export class LeaseCalls {
  readonly #connection: LeaseConnection;
  readonly #keys: KeySpace;

  /** Use `connect`. */
  constructor(connection: LeaseConnection, keys: KeySpace) {
    this.#connection = connection;
    this.#keys = keys;
  }

  /**
   * Grants a lease that expires unless it is renewed.
   *
   * @example
   * ```ts
   * // Unlike `store.lease`, this does not renew the lease. Call `keepAlive` well within each TTL.
   * const { id, ttlMs } = await store.leases.grant({ ttl: '1m' });
   * await store.set('workers/1', 'idle', { lease: id });
   * console.log(ttlMs); // => 60000
   * ```
   */
  async grant(options: LeaseOptions = {}): Promise<LeaseTerm> {
    const { id, ttlMs } = await grantLease(this.#connection, this.#keys, options);
    return { id, ttlMs };
  }

  /**
   * Renews a lease once. Fails with `lease_not_found` if it has ended.
   *
   * @example
   * ```ts
   * const { id } = await store.leases.grant({ ttl: '1m' });
   * const { ttlMs } = await store.leases.keepAlive(id);
   * console.log(ttlMs); // => 60000
   * ```
   */
  async keepAlive(id: string, options: CallOptions = {}): Promise<LeaseTerm> {
    optionCheckers.keepAlive.check(options);
    const { ttlMs } = await this.#connection.renewals.renewOnce(checkedId(id), this.#connection.limits(options));
    return { id, ttlMs };
  }

  /**
   * Takes over the renewal of an existing lease. Fails with `lease_not_found` if it has ended.
   *
   * @example
   * ```ts
   * const { id } = await store.leases.grant({ ttl: '1m' }); // Another process may have granted it.
   * const lease = await store.leases.resume(id);
   * await store.set('workers/1', 'idle', { lease });
   * await lease.revoke();
   * ```
   */
  async resume(id: string, options: CallOptions = {}): Promise<Lease> {
    optionCheckers.resume.check(options);
    const connection = this.#connection;
    return new Lease(connection, await connection.keeper.renewOnce(checkedId(id), connection.limits(options)));
  }

  /**
   * Returns undefined if the lease has ended. In a namespace, `keys` has only the keys of that namespace.
   *
   * @example
   * ```ts
   * const lease = await store.lease();
   * await store.set('workers/1', 'idle', { lease });
   * const info = await store.leases.get(lease.id, { keys: true });
   * console.log(info?.keys); // => [ 'workers/1' ]
   * await lease.revoke();
   * ```
   */
  async get(id: string, options: GetLeaseOptions = {}): Promise<LeaseInfo | undefined> {
    optionCheckers.getLease.check(options);
    const path = leasePath(checkedId(id)) + (options.keys === true ? '?keys=true' : '');
    try {
      const routed = { partition: homeOf(id), ...this.#connection.limits(options) };
      const body = await read<ResponseBody<'lease'>>(this.#connection.caller, path, routed);
      const keys = body.keys?.flatMap((key) => this.#keys.nameOf(keyOf(key).key) ?? []);
      return { ...infoOf(body), ...(keys && { keys, moreKeys: body.moreKeys === true }) };
    } catch (error) {
      if (hasCode(error, 'lease_not_found')) return undefined;
      throw error;
    }
  }

  /**
   * Lists the leases of this store's token, or all leases for an administrator. `timeoutMs` applies to each page.
   *
   * @example
   * ```ts
   * await store.leases.grant({ ttl: '1m' });
   * for (const { ttlMs } of await store.leases.list()) console.log(ttlMs); // => 60000
   * ```
   */
  async list(options: CallOptions = {}): Promise<LeaseInfo[]> {
    optionCheckers.listLeases.check(options);
    return (await list<ListedLease>(this.#connection.caller, 'leases', this.#connection.limits(options))).map(infoOf);
  }

  /**
   * Ends a lease and deletes its keys. `revoked` is false if it had ended already.
   *
   * @example
   * ```ts
   * const { id } = await store.leases.grant({ ttl: '1m' });
   * console.log(await store.leases.revoke(id)); // => { revoked: true }
   * console.log(await store.leases.revoke(id)); // => { revoked: false }
   * ```
   */
  async revoke(id: string, options: CallOptions = {}): Promise<{ readonly revoked: boolean }> {
    optionCheckers.revokeLease.check(options);
    return { revoked: await this.#connection.keeper.revoke(checkedId(id), this.#connection.limits(options)) };
  }

  /**
   * Ends all leases of the token with the id `owner`, even a revoked one, and deletes their keys. Only an administrator
   * may name another token. Each request gets `timeoutMs`, but at least 30 s. `revoked` omits failed attempts.
   *
   * @example
   * ```ts
   * await store.leases.grant({ ttl: '1m' });
   * const { id } = await store.auth.whoami(); // The token's id, not its secret.
   * // This also releases the locks of every other process that uses the token.
   * if (id !== undefined) console.log(await store.leases.revokeAll(id)); // => { revoked: 1 }
   * ```
   */
  async revokeAll(owner: string, options: CallOptions = {}): Promise<{ readonly revoked: number }> {
    optionCheckers.revokeAllLeases.check(options);
    // Anything else may be the token's secret, which must not go into a URL.
    if (typeof owner !== 'string' || !/^[0-9a-f]{16}$/.test(owner)) {
      throw invalidArgument('Pass the id of a token, 16 hex digits. It is the owner in the list of leases.');
    }
    const limits = this.#connection.limits(options);
    const timeoutMs = Math.max(limits.timeoutMs, revokeAllTimeoutMsMin);
    const query = new URLSearchParams({ owner });
    for (let revoked = 0; ;) {
      const call = { ...change('DELETE', `/v1/leases?${query.toString()}`), ...anyPartition, ...limits, timeoutMs };
      const page = jsonOf(await this.#connection.caller.write(call), 'unknown') as ResponseBody<'revokedLeases'>;
      revoked += page.revoked;
      if (page.cursor === undefined) return { revoked };
      query.set('cursor', page.cursor);
    }
  }
}

export function grantLease(connection: LeaseConnection, keys: KeySpace, options: LeaseOptions): Promise<LeaseState> {
  optionCheckers.lease.check(options);
  const near = options.near === undefined ? undefined : keyBytes(keys.key(options.near));
  return connection.keeper.grant(options.ttl, near, connection.limits(options));
}

function infoOf({ id, ttlMs, remainingMs, owner }: ListedLease): LeaseInfo {
  return { id, ttlMs, remainingMs, owner };
}

function checkedId(id: unknown): string {
  if (isLeaseId(id)) return id;
  throw invalidArgument('Pass the id of a lease, as a string without spaces.');
}
