import { dayMs, integer, milliseconds, minuteMs, section } from '../declaration.ts';

const description =
  'Removal of expired keys and idempotency records. A sweep is a log entry that removes a batch of them.';

export const state = section(description, {
  sweepItemsMax: integer({
    // Other writes run between sweeps.
    default: 1000,
    range: [1, 10_000],
    public: true,
    description:
      'Expired keys and idempotency records that one sweep, which is a log entry, removes. It also limits the ' +
      'expired keys that one step of a scan passes.',
  }),
  sweepItemsUnhurried: integer({
    // Each item costs about 50 µs of CPU time across all replicas.
    default: 100,
    range: [1, 10_000],
    public: true,
    description: 'Items per sweep while none is overdue by `state.sweepLateMs`.',
  }),
  sweepPercent: integer({
    default: 15,
    range: [1, 100],
    public: true,
    description: "Share of a partition's time spent sweeping while no item is overdue.",
  }),
  sweepLateMs: milliseconds({
    // Expiry must not outpace removal. This is log time.
    default: 1_800_000,
    range: [0, dayMs],
    public: true,
    description: 'Time after expiry at which an item is overdue, and sweeps run at full speed.',
  }),
  sweepTimeoutMs: milliseconds({
    default: 5000,
    range: [10, minuteMs],
    public: true,
    description: 'Time for a sweep to be applied before it is retried.',
  }),
  idempotencyRetentionMs: milliseconds({
    // This is log time, the clock that a partition replicates in its log.
    default: 600_000,
    range: [1000, 7 * dayMs],
    public: true,
    description: "How long a write's result is kept for retries with its idempotency key.",
  }),
  idempotencyEntriesMax: integer({
    // Records are never evicted early.
    default: 1_000_000,
    range: [1, 100_000_000],
    public: true,
    description:
      'Idempotency records per partition, about 200 bytes each on disk. Further idempotency keys get 429, so the ' +
      'defaults allow about 1,600 per second.',
  }),
});
