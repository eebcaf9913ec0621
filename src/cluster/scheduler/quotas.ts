/**
 * Keeps one token from exhausting a table that all tokens share. A token may use nine tenths of the space that the
 * other tokens leave. A single application thus keeps most of the capacity, and several greedy tokens still leave some.
 *
 * An owner is the id of a token, which survives rotation, or empty for a caller without one.
 */

export type QuotaName = keyof Quotas['refusals'];

/** Every refusal contains it. A leader's refusal reaches the other nodes only as text, so never reword it. */
const detailPrefix = 'Token quota reached: ';

/** One per node. */
export class Quotas {
  readonly refusals = { leases: 0, idempotency_records: 0, idempotency_bytes: 0, lock_waiters: 0, watches: 0, rate: 0 };
  readonly #requiresTokens: () => boolean;

  constructor(requiresTokens: () => boolean) {
    this.#requiresTokens = requiresTokens;
  }

  /** A node that requires no tokens has no quotas, even for callers that send one. */
  get areEnforced(): boolean {
    return this.#requiresTokens();
  }

  /** Counts a refusal and returns its message. */
  refuse(name: QuotaName, detail: string): string {
    this.refusals[name] += 1;
    return detailPrefix + detail;
  }

  /** Returns a message if `owner` may not add `count` items. It already has `own` of the table's `total`. */
  checkOwnerShare(
    name: keyof typeof sharedTables,
    { owner, own, total, count, capacity }: OwnerShare,
  ): string | undefined {
    if (owner === '' || own + count <= shareOf(capacity, total - own) || !this.areEnforced) return undefined;
    const { what, advice } = sharedTables[name];
    const limit = `may have ${shareOf(capacity, total - own)}, which is 90% of what other tokens leave of ${capacity}`;
    return this.refuse(name, `token ${owner} has ${own} ${what} and ${limit}. ${advice}`);
  }
}

export interface OwnerShare {
  readonly owner: string;
  readonly own: number;
  readonly total: number;
  readonly count: number;
  readonly capacity: number;
}

const sharedTables = {
  leases: { what: 'leases in this partition', advice: 'Revoke some, or attach more keys to each' },
  idempotency_records: {
    what: 'idempotency records and retry slots in this partition',
    advice: 'Retry when some have expired, or use retry slots instead of new idempotency keys',
  },
  lock_waiters: { what: 'requests waiting for locks on this node', advice: 'Wait for fewer, or use another node' },
  watches: { what: 'watches on this node', advice: 'Close some, watch a common prefix, or use another node' },
} as const;

/** At least one, so that the last free place can be used. The table's own limit still applies. */
function shareOf(capacity: number, others: number): number {
  return Math.max(1, Math.floor(((capacity - others) * 9) / 10));
}

export function isQuotaRefusal(detail: string): boolean {
  return detail.startsWith(detailPrefix);
}

/** An amount per owner, or per any other name. */
export class Usage {
  total = 0;
  readonly #byOwner = new Map<string, number>();

  of(owner: string): number {
    return this.#byOwner.get(owner) ?? 0;
  }

  add(owner: string, change: number): void {
    const amount = this.of(owner) + change;
    this.total += change;
    if (amount === 0) this.#byOwner.delete(owner);
    else this.#byOwner.set(owner, amount);
  }
}
