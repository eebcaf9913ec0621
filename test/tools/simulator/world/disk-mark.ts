import type { HighWaterMark, HighWaterPosition } from '../../../../src/storage/high-water.ts';

type Slots = readonly [HighWaterPosition | undefined, HighWaterPosition | undefined];

/** The operating system writes pages back by itself, so all but this many recent writes are on disk. */
const writesInMemoryMax = 256;
const tornChance = 0.1;
const allWrittenBackChance = 0.3;

/** Models HIGHWATER: two slots in separate sectors, never fsynced. It is exact after a kill, but not a power cut. */
export class DiskMark {
  #slots: Slots = [undefined, undefined];
  #onDisk: Slots = [undefined, undefined];
  /** The writes since `#onDisk`, oldest first. */
  #written: HighWaterPosition[] = [];

  read(): HighWaterPosition | undefined {
    const [one, other] = this.#slots;
    if (one === undefined || other === undefined) return one ?? other;
    return one.sequence > other.sequence ? one : other;
  }

  open(isDead: () => boolean): HighWaterMark {
    return {
      read: () => this.read(),
      write: (mark) => {
        if (!isDead()) this.#write(mark);
      },
      close: () => undefined,
    };
  }

  /** Each slot is torn, or reverts to any value that it had since it was last known to be on disk. */
  cutPower(random: () => number): void {
    const all = random() < allWrittenBackChance;
    const survivor = (slot: 0 | 1): HighWaterPosition | undefined => {
      if (all) return this.#slots[slot];
      if (random() < tornChance) return undefined;
      const writtenBack = this.#written.slice(0, Math.floor(random() * (this.#written.length + 1)));
      return withWritten(this.#onDisk, writtenBack)[slot];
    };
    this.#slots = [survivor(0), survivor(1)];
    this.#onDisk = this.#slots;
    this.#written = [];
  }

  /** Deletes the file. */
  empty(): void {
    this.#slots = [undefined, undefined];
    this.#onDisk = this.#slots;
    this.#written = [];
  }

  #write(mark: HighWaterPosition): void {
    this.#slots = withWritten(this.#slots, [mark]);
    this.#written.push(mark);
    if (this.#written.length < 2 * writesInMemoryMax) return;
    this.#onDisk = withWritten(this.#onDisk, this.#written.slice(0, writesInMemoryMax));
    this.#written = this.#written.slice(writesInMemoryMax);
  }
}

function withWritten(slots: Slots, marks: readonly HighWaterPosition[]): Slots {
  let [even, odd] = slots;
  for (const mark of marks) {
    if (mark.sequence % 2 === 0) even = mark;
    else odd = mark;
  }
  return [even, odd];
}
