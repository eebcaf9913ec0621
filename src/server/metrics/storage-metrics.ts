/** The duration and size of synced batches. */
import type { Registry } from 'prom-client';
import type { Histogram } from '../../cluster/admin/node-stats.ts';
import type { StorageMeter } from '../../core/ports/meters.ts';
import { TalliedHistogram, type Tally } from './tallies.ts';

type DatabaseLabel = 'log' | 'state';

const KiB = 1024;
const durationBounds = [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5];

export class StorageMetrics implements StorageMeter {
  readonly #databases: Readonly<Record<DatabaseLabel, BatchHistograms>>;

  constructor(registry: Registry) {
    const duration = new TalliedHistogram<'database'>({
      name: 'flotilla_storage_batch_duration_seconds',
      help: 'Histogram, seconds: time to write and fsync a batch, by database.',
      bounds: durationBounds,
      registry,
    });
    const size = new TalliedHistogram<'database'>({
      name: 'flotilla_storage_batch_bytes',
      help: 'Histogram, bytes: estimated size of each fsynced batch.',
      bounds: [256, KiB, 4 * KiB, 16 * KiB, 64 * KiB, 256 * KiB, 1024 * KiB, 4096 * KiB, 16_384 * KiB],
      registry,
    });
    const items = new TalliedHistogram<'database'>({
      name: 'flotilla_storage_batch_items',
      help: 'Histogram, writes: number per fsynced batch, across all Raft groups.',
      bounds: [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024],
      registry,
    });
    const of = (database: DatabaseLabel): BatchHistograms => ({
      duration: duration.tally({ database }),
      bytes: size.tally({ database }),
      items: items.tally({ database }),
    });
    this.#databases = { log: of('log'), state: of('state') };
  }

  /** Only the log's syncs, because writes wait for those. */
  fsyncSeconds(): Histogram {
    return { bounds: durationBounds, counts: [...this.#databases.log.duration.counts] };
  }

  batchBegun(
    database: DatabaseLabel,
    { items, bytes }: { readonly items: number; readonly bytes: number },
  ): () => void {
    const histograms = this.#databases[database];
    const startedAt = performance.now();
    return () => {
      histograms.duration.observe((performance.now() - startedAt) / 1000);
      histograms.bytes.observe(bytes);
      histograms.items.observe(items);
    };
  }
}

interface BatchHistograms {
  readonly duration: Tally<'database'>;
  readonly bytes: Tally<'database'>;
  readonly items: Tally<'database'>;
}
