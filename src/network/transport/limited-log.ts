/** Logs at most one warning of each kind per second, so that a remote machine cannot fill the disk. */
import type { Logger } from '../../base/logger.ts';
import type { Clock } from '../../base/clock.ts';

const intervalMs = 1000;

/** A fixed set, which bounds the state kept per kind. */
export type WarningKind =
  | 'bad_frame'
  | 'connection_refused'
  | 'dns_failed'
  | 'handshake_failed'
  | 'tls_failed'
  | 'queue_full'
  | 'message_too_large'
  | 'raft_before_formation';

export class LimitedLog {
  readonly #logger: Logger;
  readonly #clock: Clock;
  readonly #kinds = new Map<WarningKind, { loggedAt: number; suppressed: number }>();

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger;
    this.#clock = clock;
  }

  warn(kind: WarningKind, message: string, details: Readonly<Record<string, unknown>>): void {
    const now = this.#clock.monotonicMs();
    const before = this.#kinds.get(kind);
    if (before !== undefined && now - before.loggedAt < intervalMs) {
      before.suppressed++;
      return;
    }
    this.#kinds.set(kind, { loggedAt: now, suppressed: 0 });
    const suppressed = before?.suppressed ?? 0;
    this.#logger.warn({ kind, ...details, ...(suppressed > 0 && { suppressed }) }, message);
  }
}
