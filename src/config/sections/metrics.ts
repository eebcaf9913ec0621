import { integer, milliseconds, minuteMs, section } from '../declaration.ts';

const description = 'The `/metrics` endpoint.';

export const metrics = section(description, {
  partitionsMax: integer({
    default: 512,
    range: [0, 4097],
    public: true,
    description:
      'A node with more partitions than this exports no per-partition metrics, which are about ten series per ' +
      'partition.',
  }),
  loopSampleMs: milliseconds({
    // A sample costs about a microsecond.
    default: 100,
    range: [10, minuteMs],
    description: 'Interval between samples of event loop lag.',
  }),
});
