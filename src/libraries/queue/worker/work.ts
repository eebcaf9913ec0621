/** What a worker is to do: the options of its queue and its own, with their defaults applied. */
import type { Store } from '../../../client/connect.ts';
import type { Schema } from '../../common/schema.ts';
import type { QueueKeys } from '../jobs/layout.ts';
import type { Report } from './reporter.ts';
import type { Job, QueueOptions } from '../types.ts';

export interface Work {
  readonly store: Store;
  readonly keys: QueueKeys;
  readonly schema: Schema;
  readonly attempts: number;
  readonly backoff: NonNullable<QueueOptions<unknown, unknown>['backoff']>;
  readonly timeoutMs: number | undefined;
  readonly keepMs: number | undefined;
  readonly handler: (job: Job<never>) => unknown;
  readonly concurrency: number;
  readonly ttlMs: number;
  readonly report: Report;
}
