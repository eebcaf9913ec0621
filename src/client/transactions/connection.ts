/** The part of a store's shared state that transactions use. */
import type { Operations } from '../batching/operations.ts';
import type { Caller, CallLimits } from '../calls/caller.ts';
import type { KeySpace } from '../keys/key-space.ts';
import type { KeyHome } from '../library-hooks.ts';
import type { CallOptions } from '../options.ts';
import type { NestedCalls } from './nested-calls.ts';

export interface TransactionConnection {
  readonly caller: Caller;
  readonly operations: Operations;
  readonly nestedCalls: NestedCalls;
  limits(options: CallOptions): CallLimits;
}

export function keyHomeOf(connection: TransactionConnection, keys: KeySpace): KeyHome {
  return { connection, namespace: keys.name, clusterId: () => connection.caller.pin.clusterId };
}
