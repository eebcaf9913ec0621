/** Audits backups. A continuous backup takes an increment every few seconds, so equal lines about those are thinned. */
import type { Clock } from '../../../base/clock.ts';
import type { AuditedChange, AuditLog } from '../auth/audit-log.ts';

const repeatEveryMs = 3_600_000;
/** Bounds the memory for callers with ever new addresses. Beyond it, every line is logged. */
const rememberedMax = 1000;

export class BackupAudit {
  readonly #audit: Pick<AuditLog, 'change'>;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** The callers and outcomes that were logged in the current period. */
  readonly #logged = new Set<string>();
  #periodEndsAt = -Infinity;

  constructor(audit: Pick<AuditLog, 'change'>, clock: Pick<Clock, 'monotonicMs'>) {
    this.#audit = audit;
    this.#clock = clock;
  }

  change(change: AuditedChange): void {
    if (change['increment'] !== true || !this.#isRepeat(change)) this.#audit.change(change);
  }

  #isRepeat({ tokenId, address, outcome, credentials }: AuditedChange): boolean {
    const now = this.#clock.monotonicMs();
    if (now >= this.#periodEndsAt) {
      this.#logged.clear();
      this.#periodEndsAt = now + repeatEveryMs;
    }
    const line = JSON.stringify([tokenId, address, outcome, credentials]);
    if (this.#logged.has(line)) return true;
    if (this.#logged.size < rememberedMax) this.#logged.add(line);
    return false;
  }
}
