/**
 * A histogram for what happens with every request or write to the disk. The library's own makes objects and a text of the labels for each value it is given, 4 to 5 µs
 * of the 80 that a get takes; this one adds to two numbers, and is put into the library's words when it is scraped.
 */
import type { Histogram, Registry } from 'prom-client';

/** One series of a histogram: what was counted under one set of labels. */
export class Tally<Label extends string> {
  readonly labels: Readonly<Record<Label, string>>;
  readonly #bounds: readonly number[];
  /** Values above the bound before and up to this one; the last are above all bounds. */
  readonly #counts: number[];
  #sum = 0;

  constructor(labels: Readonly<Record<Label, string>>, bounds: readonly number[]) {
    this.labels = labels;
    this.#bounds = bounds;
    this.#counts = [...bounds, Infinity].map(() => 0);
  }

  observe(value: number): void {
    let at = 0;
    while (at < this.#bounds.length && value > (this.#bounds[at] as number)) at += 1;
    this.#counts[at] = (this.#counts[at] as number) + 1;
    this.#sum += value;
  }

  /** The number of values in each bucket. */
  get counts(): readonly number[] {
    return this.#counts;
  }

  /** In Prometheus's words, where a bucket holds all that the smaller ones do. */
  series(name: string): readonly { labels: Record<string, string | number>; value: number; metricName: string }[] {
    const { labels } = this;
    let count = 0;
    const buckets = [...this.#bounds, '+Inf'].map((le, at) => {
      count += this.#counts[at] as number;
      return { labels: { le, ...labels }, value: count, metricName: `${name}_bucket` };
    });
    return [
      ...buckets,
      { labels, value: this.#sum, metricName: `${name}_sum` },
      { labels, value: count, metricName: `${name}_count` },
    ];
  }
}

/** Under one name, in the registry from the beginning; a series is there once it was asked for. */
export class TalliedHistogram<Label extends string> {
  readonly name: string;
  readonly #help: string;
  /** Rising. */
  readonly #bounds: readonly number[];
  readonly #tallies: Tally<Label>[] = [];

  constructor(options: {
    readonly name: string;
    readonly help: string;
    readonly bounds: readonly number[];
    readonly registry: Registry;
  }) {
    this.name = options.name;
    this.#help = options.help;
    this.#bounds = options.bounds;
    // A registry asks of what is in it no more than its name and `get`.
    options.registry.registerMetric(this as unknown as Histogram<Label>);
  }

  /** A new series; to be asked for once for each set of labels. */
  tally(labels: Readonly<Record<Label, string>>): Tally<Label> {
    const tally = new Tally(labels, this.#bounds);
    this.#tallies.push(tally);
    return tally;
  }

  get(): object {
    const values = this.#tallies.flatMap((tally) => tally.series(this.name));
    return { name: this.name, help: this.#help, type: 'histogram', values, aggregator: 'sum' };
  }
}
