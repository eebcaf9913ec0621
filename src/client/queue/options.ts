/** Checks the options of a queue's calls. Each function returns the options that go on to the store. */
import { isDate } from 'node:util/types';
import { leaseTtlMsMax, leaseTtlMsMin } from '../../api/limits.ts';
import { durationMs, is, optionsOf } from '../library/arguments.ts';

export const checkQueue = optionsOf('queue', {
  schema: is.schema,
  attempts: is.whole(1, 'retries'),
  backoff: is.rule('seconds, a duration or a function', (it) => typeof it === 'function' || isWait(it)),
});

export const checkAdd = optionsOf('add', {
  id: is.any('jobId'),
  delay: is.rule('seconds, a duration or a date', isDelay, 'delayMs'),
  ...is.call,
});

export const checkWork = optionsOf('work', {
  concurrency: is.whole(1),
  ttl: is.rule('from 1 s to 24 h', isLeaseTtl),
  onError: is.type('function'),
});

export const checkStop = optionsOf('stop', { timeoutMs: is.whole(0, 'timeout') });

function isWait(value: unknown): boolean {
  return durationMs(value) !== undefined;
}

function isDelay(value: unknown): boolean {
  return isDate(value) ? !Number.isNaN(value.getTime()) : isWait(value);
}

function isLeaseTtl(value: unknown): boolean {
  const ms = durationMs(value) ?? 0;
  return ms >= leaseTtlMsMin && ms <= leaseTtlMsMax;
}
