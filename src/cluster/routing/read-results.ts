/** Gathers the outcomes of shared reads, until all have arrived or the deadline has passed. */
import type { ValueRecord } from '../../core/kv/types.ts';
import type { Deadlines, Wait } from './deadlines.ts';
import type { KvOutcome } from './requests.ts';
import type { SharedOutcomes } from './shared-read-messages.ts';

export interface ReadResultsOptions {
  readonly reads: number;
  /** How many of the reads will be added. */
  readonly expected: number;
  readonly deadlineAt: number;
  /** Limits the keys and values. The first outcome is exempt, as is the first value of a page. */
  readonly bytesMax: number;
  /** Limits the encoded outcomes. */
  readonly frameBytesMax: number;
}

/** Upper bounds for what the encoding adds to an outcome, and to each record in it. */
const outcomeFieldsBytes = 512;
const recordFieldsBytes = 64;

export class ReadResults {
  readonly done: Promise<SharedOutcomes>;
  readonly deadlineAt: number;
  readonly #options: ReadResultsOptions;
  readonly #deadlines: Deadlines;
  readonly #wait: Wait;
  readonly #outcomes: (KvOutcome | undefined)[];
  #resolve: (outcomes: SharedOutcomes) => void = () => undefined;
  #reject: (error: unknown) => void = () => undefined;
  #outstanding: number;
  #bytes = 0;
  #encodedBytes: number;

  constructor(deadlines: Deadlines, options: ReadResultsOptions) {
    this.#options = options;
    this.#deadlines = deadlines;
    this.deadlineAt = options.deadlineAt;
    this.#outcomes = new Array<KvOutcome | undefined>(options.reads).fill(undefined);
    this.#outstanding = options.expected;
    this.#encodedBytes = outcomeFieldsBytes + options.reads;
    this.done = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.#wait = deadlines.begin(options.deadlineAt, () => this.#resolve([...this.#outcomes]));
    this.#finishIfComplete();
  }

  add(at: number, outcome: KvOutcome | undefined): void {
    this.#outcomes[at] = outcome;
    this.#outstanding -= 1;
    this.#finishIfComplete();
  }

  /** An outcome that would exceed a limit is dropped, so its memory is free at once. */
  addIfFits(at: number, outcome: KvOutcome): void {
    let [bytes, fieldBytes] = [0, outcomeFieldsBytes];
    const count = (keyBytes: number, { value, contentType }: ValueRecord): void => {
      bytes += keyBytes + value.length;
      fieldBytes += recordFieldsBytes + contentType.length;
    };
    if (outcome.type === 'values') {
      const { values, moreAfter, lockedAt } = outcome.page;
      for (const { key, record } of values) count(key.length, record);
      fieldBytes += (moreAfter ?? lockedAt)?.length ?? 0;
    } else if (outcome.type === 'value' && outcome.record !== undefined) count(0, outcome.record);
    const { bytesMax, frameBytesMax } = this.#options;
    const isTooMuch = bytes > 0 && this.#bytes > 0 && this.#bytes + bytes > bytesMax;
    if (isTooMuch || this.#encodedBytes + bytes + fieldBytes > frameBytesMax) return this.add(at, undefined);
    this.#bytes += bytes;
    this.#encodedBytes += bytes + fieldBytes;
    this.add(at, outcome);
  }

  /** For a bug in a local replica. */
  readonly fail = (error: unknown): void => {
    if (this.#deadlines.end(this.#wait)) this.#reject(error);
  };

  #finishIfComplete(): void {
    if (this.#outstanding === 0 && this.#deadlines.end(this.#wait)) this.#resolve(this.#outcomes);
  }
}
