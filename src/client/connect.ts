/**
 * The client:
 *
 *     import { connect } from 'flotilla';
 *
 *     const store = connect('localhost:7001');
 *     const { etag } = await store.set('greeting', 'hello', { ttl: '1h' });
 *     await store.set('greeting', 'good morning', { ifMatch: etag });
 *     console.log((await store.get('greeting'))?.text());
 *     for await (const { key, text } of store.scan({ prefix: 'user/' })) console.log(key, text());
 *     for await (const { type, key } of store.watch({ prefix: 'user/' })) if (type === 'delete') console.log(key);
 *     await store.close();
 *
 * One address is enough: the client discovers the other nodes. Stores share no state.
 */
import { parseServers } from './http/addresses.ts';
import { optionCheckers } from './arguments/arguments.ts';
import { clientLimits } from './limits.ts';
import type { ConnectOptions } from './options.ts';
import { Store } from './store.ts';
import { trustedCas } from './http/tls.ts';

export { FlotillaError, type ClientErrorCode } from './flotilla-error.ts';
export type { AuthCalls } from './admin/auth.ts';
export type * from './options/auth.ts';
export type { ClusterCalls } from './admin/cluster.ts';
export type * from './options/cluster.ts';
export type * from './options/diagnosis.ts';
export type { CallStart, CallTrace } from './calls/tracing.ts';
export type { Election } from './leases/election.ts';
export type { LeaseCalls } from './leases/lease-calls.ts';
export type { Lease } from './leases/lease.ts';
export type { LockCalls } from './leases/lock-calls.ts';
export type { Lock, LockWork } from './leases/lock.ts';
export type * from './options/leases.ts';
export type { Mirror } from './watch/mirror.ts';
export type * from './options.ts';
export type * from './typed-results.ts';
export type * from './options/watch.ts';
export type { Snapshot } from './snapshot.ts';
export type { Store } from './store.ts';
export type { TlsOptions } from './options/security.ts';

/**
 * Creates a client. `servers` is an address (`localhost:7001`, `https://proxy/flotilla`), a comma-separated list or an
 * array. Connections open on demand, so an unreachable address is reported by the first call. Throws a FlotillaError
 * (`invalid_argument`) for a malformed address or option.
 *
 * @example
 * ```ts
 * import { connect } from 'flotilla';
 *
 * const store = connect('localhost:7001'); // Create one store, and share it throughout the process.
 * await store.set('greeting', 'hello');
 * console.log((await store.get('greeting'))?.text()); // => hello
 * await store.close();
 * ```
 */
export function connect(servers: string | readonly string[], options: ConnectOptions = {}): Store {
  optionCheckers.connect.check(options);
  const { connectionsPerNode = clientLimits.connectionsPerNodeDefault, failFast = false } = options;
  const { timeoutMs, clusterId, autoBatch, discovery, tls, token, allowTokenOverHttp } = options;
  const security = { ca: tls === undefined ? undefined : trustedCas(tls), token, allowTokenOverHttp };
  const addresses = { servers: parseServers(servers, { tls: tls !== undefined }), clusterId, discovery };
  return new Store({ ...addresses, connectionsPerNode, failFast, timeoutMs, autoBatch, ...security });
}
