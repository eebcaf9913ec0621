/** The part of a store's shared state that leases and locks use. */
import type { WriteSettings } from '../keys/sender.ts';
import type { BatchOptions } from '../options.ts';
import type { TransactionConnection } from '../transactions/connection.ts';
import type { IdleLocks } from './idle-locks.ts';
import type { LeaseKeeper } from './keeper.ts';
import type { LeaseRevocations } from './revocations.ts';
import type { SharedKeepAlives } from './shared-renewals.ts';
import type { SpareLeases } from './spare-leases.ts';
import type { WaitingLines } from './waiting-lines.ts';

export interface LeaseConnection extends TransactionConnection {
  readonly keeper: LeaseKeeper;
  readonly renewals: Pick<SharedKeepAlives, 'renewOnce'>;
  readonly revocations: LeaseRevocations;
  readonly spareLeases: SpareLeases;
  readonly waitingLines: WaitingLines;
  readonly idleLocks: IdleLocks;
  writing(options: BatchOptions): WriteSettings;
}
