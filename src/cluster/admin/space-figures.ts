/**
 * How much a node can receive, and what its replicas take on its disk, for the statistics.
 *
 * Measuring the replicas reads the indexes of their tables. The console polls the statistics, and they must also respond
 * while the disk hangs. So a measurement is reused for much longer than it took, and a caller waits only briefly for it.
 */
import type { OutgoingBody } from '../../api/schemas.ts';
import type { Clock } from '../../base/clock.ts';
import { measureReplicas, plainBytesOf, type DiskSizePorts } from '../snapshot/copy-size.ts';

export type SpaceStats = NonNullable<OutgoingBody<'clusterStats'>['nodes'][number]['space']>;

export interface SpaceFiguresPorts {
  readonly storage: DiskSizePorts['storage'];
  readonly config: DiskSizePorts['config'];
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>;
  readonly spareBytesOf: (freeBytes: number) => number;
  readonly totals: () => DiskSizePorts['totals'];
}

/** A measurement is reused for this multiple of its duration, up to `reuseMsMax`. */
const reuseFactor = 100;
const reuseMsMax = 60_000;
/** From the start of a measurement. Later callers get the previous one at once. */
const waitMsMax = 100;

export class SpaceFigures {
  readonly #ports: SpaceFiguresPorts;
  /** The replicas' size on disk as a share of their plain size. Unlike the size itself, it stays valid as data grows. */
  #storedShare = 1;
  /** In monotonic ms. Infinity while a measurement runs. */
  #measureAt = -Infinity;
  #measuredOrLate = Promise.resolve();

  constructor(ports: SpaceFiguresPorts) {
    this.#ports = ports;
  }

  async current(freeBytes: number): Promise<SpaceStats> {
    const { config, clock, spareBytesOf } = this.#ports;
    if (clock.monotonicMs() >= this.#measureAt) {
      this.#measuredOrLate = new Promise((resolve) => {
        const cancel = clock.after(waitMsMax, resolve);
        void this.#measure().then(cancel).then(resolve);
      });
    }
    await this.#measuredOrLate;
    const replicaBytes = Math.round(this.#storedShare * plainBytesOfAll(this.#ports.totals()));
    return { spareBytes: spareBytesOf(freeBytes), replicaBytes, compression: config.compression };
  }

  async #measure(): Promise<void> {
    const { storage, config, clock } = this.#ports;
    const totals = this.#ports.totals();
    this.#measureAt = Infinity;
    const startedAt = clock.monotonicMs();
    const sizes = await measureReplicas({ storage, config, totals });
    const storedBytes = [...totals].reduce((sum, [id, one]) => sum + (sizes.get(id)?.bytes ?? plainBytesOf(one)), 0);
    this.#storedShare = storedBytes === 0 ? 1 : storedBytes / plainBytesOfAll(totals);
    const endedAt = clock.monotonicMs();
    this.#measureAt = endedAt + Math.min(reuseMsMax, reuseFactor * (endedAt - startedAt));
  }
}

function plainBytesOfAll(totals: DiskSizePorts['totals']): number {
  return [...totals.values()].reduce((sum, one) => sum + plainBytesOf(one), 0);
}
