/** Sums and groups sampled calls. */
import type { Scaled } from './priority-sample.ts';
import type { Measure, Usage } from './recent-calls.ts';

export type Samples = readonly Scaled<Usage>[];

export function sumOf(samples: Samples, measure: Measure): number {
  return samples.reduce((sum, { item, scale }) => sum + item[measure] * scale, 0);
}

export function groupBy(samples: Samples, nameOf: (usage: Usage) => string): { name: string; samples: Samples }[] {
  const groups = new Map<string, { name: string; samples: Scaled<Usage>[] }>();
  for (const sample of samples) {
    const name = nameOf(sample.item);
    const group = groups.get(name);
    if (group === undefined) groups.set(name, { name, samples: [sample] });
    else group.samples.push(sample);
  }
  return [...groups.values()];
}
