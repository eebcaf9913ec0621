/**
 * Makes the pages of one listing show one instant. A node finds it for the first page. If more pages follow, the node
 * holds the instant, and returns an id that the further requests pass back.
 */
import type { Caller } from '../calls/caller.ts';
import { FlotillaError } from '../flotilla-error.ts';
import type { ScanOptions } from '../options.ts';
import { HeldSnapshot } from './held-snapshot.ts';
import type { ReceivedPage } from './page-items.ts';

/** What a request for a page says about its moment. */
export interface MomentRequest {
  readonly snapshot?: string | undefined;
  /** The number of items that the listing still wants, if the node should hold their instant. */
  readonly wanted?: number;
  readonly isLatest?: boolean;
}

export class PageMoment {
  readonly #caller: Caller;
  readonly #prefix: Uint8Array;
  readonly #given: HeldSnapshot | undefined;
  readonly #isRequired: boolean;
  #own: HeldSnapshot | undefined;
  #isLatest: boolean;

  /** With `given`, the listing reads that snapshot, and leaves it open. */
  constructor(caller: Caller, prefix: Uint8Array, consistency: ScanOptions['consistency'], given?: HeldSnapshot) {
    this.#caller = caller;
    this.#prefix = prefix;
    this.#given = given;
    this.#isRequired = consistency === 'snapshot';
    this.#isLatest = consistency === 'latest';
  }

  request(wanted: number): MomentRequest {
    this.noteUse();
    if (this.#given !== undefined) return { snapshot: this.#given.id };
    return this.#isLatest ? { isLatest: true } : { snapshot: this.#own?.id, wanted };
  }

  /** Returns false if the page shows an instant that no further page can show. */
  take({ snapshot, isInstant }: Pick<ReceivedPage, 'snapshot' | 'isInstant'>): boolean {
    if (this.#given !== undefined) return true;
    if (snapshot !== undefined) {
      this.#own ??= new HeldSnapshot(this.#caller, snapshot, this.#prefix);
      this.#own.id = snapshot;
      return true;
    }
    if (isInstant || this.#isRequired) return false;
    // While a member runs 0.9, a listing shows the latest state of each part.
    this.#isLatest = true;
    return true;
  }

  noteUse(): void {
    const held = this.#given ?? this.#own;
    if (held !== undefined) held.isUsed = true;
  }

  /** Leaves the renewals and the release of the instant to `take`, if one is held. */
  handOver(take: (id: string) => void): void {
    if (this.#own === undefined) return;
    this.#own.stopRenewing();
    take(this.#own.id);
    this.#own = undefined;
  }

  /** The node cannot release the instant with the last page, whose request may be repeated. */
  end(): void {
    void this.#own?.release();
    this.#own = undefined;
  }
}

export function instantNotHeld(items: number): FlotillaError {
  const detail =
    `The listing has more than the ${items} items of one page, and the node did not hold a snapshot. Finish ` +
    'upgrading the nodes, and check that no proxy drops the header Flotilla-Scan.';
  return new FlotillaError({ code: 'value_too_large', detail, outcome: 'not_applied', retryable: false });
}
