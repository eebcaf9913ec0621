/**
 * Logs administrative changes and refused requests, up to a limit per second. Each kind has its own limit, so a flood
 * of unauthenticated requests hides neither changes nor refusals of valid tokens. Lines hold no keys and no secrets.
 */
import type { Logger } from '../../../base/logger.ts';
import type { Clock } from '../../../base/clock.ts';

export type AuditKind = 'change' | 'unauthenticated' | 'forbidden';

/** The origin of a request. Unknown fields are undefined. */
export interface Actor {
  readonly tokenId?: string | undefined;
  readonly tokenName?: string | undefined;
  readonly address?: string | undefined;
}

export interface AuditedChange extends Actor {
  readonly action: string;
  /** `done`, `unknown`, or why nothing was changed. */
  readonly outcome: string;
  /** The role, token id, node or partition. */
  readonly target?: string | undefined;
  readonly [detail: string]: unknown;
}

const intervalMs = 1000;
const changesPerRefusal = 10;

export class AuditLog {
  readonly suppressed: Record<AuditKind, number> = { change: 0, unauthenticated: 0, forbidden: 0 };
  readonly #logger: Logger;
  readonly #clock: Clock;
  readonly #linesMax: number;
  /** The number of events of each kind in its current interval. */
  readonly #counts = new Map<AuditKind, number>();

  constructor(options: { readonly logger: Logger; readonly clock: Clock; readonly linesMax: number }) {
    this.#logger = options.logger;
    this.#clock = options.clock;
    this.#linesMax = options.linesMax;
  }

  change(change: AuditedChange): void {
    if (!this.#admit('change', changesPerRefusal * this.#linesMax)) return;
    const fields: object = { audit: 'change', ...change };
    this.#logger.info(fields, 'administrative change');
  }

  refusal(kind: 'unauthenticated' | 'forbidden', action: string, actor: Actor): void {
    if (this.#admit(kind, this.#linesMax)) this.#logger.warn({ audit: kind, action, ...actor }, 'request refused');
  }

  #admit(kind: AuditKind, linesMax: number): boolean {
    const count = (this.#counts.get(kind) ?? 0) + 1;
    this.#counts.set(kind, count);
    if (count === 1) this.#clock.after(intervalMs, () => this.#endInterval(kind, linesMax));
    if (count > linesMax) this.suppressed[kind] += 1;
    return count <= linesMax;
  }

  #endInterval(kind: AuditKind, linesMax: number): void {
    const suppressed = (this.#counts.get(kind) ?? 0) - linesMax;
    this.#counts.delete(kind);
    if (suppressed > 0) this.#logger.warn({ audit: kind, suppressed }, 'audit log lines suppressed');
  }
}
