/**
 * A histogram for the hot paths. For each observation, prom-client's own allocates objects and builds a label string,
 * which costs 4 to 5 µs of a get's 80. This one adds to two numbers, and converts them at a scrape.
 */
import type { Histogram, Registry } from 'prom-client';

/** One series of a histogram: the observations with one set of labels. */
export class Tally<Label extends string> {
  readonly labels: Readonly<Record<Label, string>>;
  readonly #bounds: readonly number[];
  /** One count per bucket, not cumulative. The last holds the values above all bounds. */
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

  get counts(): readonly number[] {
    return this.#counts;
  }

  /** The samples in Prometheus's form, in which buckets are cumulative. */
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

/** Registers itself on construction. Each series appears once `tally` has created it. */
export class TalliedHistogram<Label extends string> {
  readonly name: string;
  readonly #help: string;
  /** In ascending order. */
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
    // A registry uses only a metric's `name` and `get`.
    options.registry.registerMetric(this as unknown as Histogram<Label>);
  }

  /** Creates a series. Call it once for each set of labels. */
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
