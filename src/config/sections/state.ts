import { dayMs, integer, milliseconds, minuteMs, section } from '../declaration.ts';

const description =
  'Removal of expired keys and idempotency records. A sweep is a log entry that removes a batch of them. Log time ' +
  'is the clock that a partition replicates in its log.';

export const state = section(description, {
  sweepItemsMax: integer({
    default: 1000,
    range: [1, 10_000],
    description: 'Most keys and records removed by one sweep. Other writes run between sweeps.',
  }),
  sweepItemsUnhurried: integer({
    default: 100,
    range: [1, 10_000],
    description:
      'Items per sweep while none is overdue by `state.sweepLateMs`. Each costs about 50 µs of CPU time across all ' +
      'replicas.',
  }),
  sweepPercent: integer({
    default: 15,
    range: [1, 100],
    description:
      "Percentage of a partition's time spent on sweeps while no item is overdue. The rest is left for other writes.",
  }),
  sweepLateMs: milliseconds({
    default: 1_800_000,
    range: [0, dayMs],
    description:
      'Items that expired this long ago, in log time, are swept at full speed, so that expiry cannot outpace ' +
      'removal.',
  }),
  sweepTimeoutMs: milliseconds({
    default: 5000,
    range: [10, minuteMs],
    description: 'A sweep that is not applied within this time is abandoned, and its items are looked up again.',
  }),
  idempotencyRetentionMs: milliseconds({
    default: 600_000,
    range: [1000, 7 * dayMs],
    public: true,
    description: 'How long, in log time, the result of a request with an idempotency key is kept for retries.',
  }),
  idempotencyEntriesMax: integer({
    default: 1_000_000,
    range: [1, 100_000_000],
    description:
      'Idempotency records per partition, about 200 bytes each on disk. Records are never evicted early, so at the ' +
      'limit new idempotency keys get 429. A million records in ten minutes is about 1,600 writes per second.',
  }),
});
