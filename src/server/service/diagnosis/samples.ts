/** Sums and groups sampled calls. */
import type { Scaled } from './priority-sample.ts';
import type { Measure, CallUsage } from './recent-calls.ts';

export type Samples = readonly Scaled<CallUsage>[];

export function sumOf(samples: Samples, measure: Measure): number {
  return samples.reduce((sum, { item, scale }) => sum + item[measure] * scale, 0);
}

export function groupBy(samples: Samples, nameOf: (usage: CallUsage) => string): { name: string; samples: Samples }[] {
  const groups = new Map<string, { name: string; samples: Scaled<CallUsage>[] }>();
  for (const sample of samples) {
    const name = nameOf(sample.item);
    const group = groups.get(name);
    if (group === undefined) groups.set(name, { name, samples: [sample] });
    else group.samples.push(sample);
  }
  return [...groups.values()];
}
