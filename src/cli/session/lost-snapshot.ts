/** Rewords `snapshot_expired` for a command, whose user has not asked for a snapshot and has no id. */
import { FlotillaError, hasCode } from '../../client/flotilla-error.ts';

/** Returns any other error unchanged. `advice` is one or more sentences. */
export function withSnapshotAdvice(error: unknown, advice: string): unknown {
  if (!hasCode(error, 'snapshot_expired')) return error;
  const detail =
    'The keys have changed, and the snapshot that showed them at one moment is gone: its node stopped, or it reached ' +
    `a limit of time or space. ${advice}`;
  return new FlotillaError({ code: error.code, detail, outcome: 'not_applied', retryable: false, cause: error });
}
