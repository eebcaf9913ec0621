/** What a lagging follower costs its leader, at full scale, in a model with steady rates and entries of one size. */
import { expect, test } from 'vitest';
import { LaggingFollower, type LogSpace } from '../../../../src/cluster/replica/catch-up/lagging-follower.ts';
import type { LogSizes } from '../../../../src/cluster/replica/log-sizes.ts';
import { GiB, KiB, MiB } from '../../../../src/config/declaration.ts';
import type { LogIndex } from '../../../../src/core/raft/types.ts';

const budgetBytes = 4 * GiB;

/** Rates are per second, which is also the step. */
const usual = {
  isLearner: true,
  isLow: false,
  entryBytes: KiB,
  stateBytes: 10 * GiB,
  writeRate: 20 * MiB,
  /** The writes whose time runs out. */
  leakRate: 0,
  transferRate: 16 * MiB,
  appendRate: 10 * MiB,
  diskBytesMax: 100 * GiB,
};

/** Like a leader, it sends a snapshot whenever the follower's next entry is gone. */
class Model {
  readonly scene: typeof usual;
  seconds = 0;
  delayedSeconds = 0;
  /** Seconds in which no write was allowed. */
  blockedSeconds = 0;
  snapshots = 0;
  lagBytesMax = 0;
  logBytes = 0;
  isNear = false;
  #first = 1001;
  #last = 1000;
  #position: number;
  #transfer: { index: LogIndex; sentBytes: number; totalBytes: number } | undefined;
  #matchIndex: number;
  readonly #follower: LaggingFollower;

  constructor(scene: Partial<typeof usual>, { needsSnapshot = true } = {}) {
    this.scene = { ...usual, ...scene };
    this.#position = this.#matchIndex = needsSnapshot ? 0 : this.#last;
    this.#follower = new LaggingFollower(0, this.#matchIndex as LogIndex);
  }

  run(seconds: number, isOver: () => boolean = () => false): this {
    for (let left = seconds; left > 0 && !isOver(); left -= 1) this.#step();
    return this;
  }

  untilNear(): this {
    expect(this.run(200_000, () => this.isNear).isNear).toBe(true);
    return this;
  }

  #step(): void {
    const { isLearner, isLow, entryBytes, writeRate, leakRate, diskBytesMax } = this.scene;
    this.seconds += 1;
    this.#receive();
    const bytesAfter = (index: number): number => (this.#last - Math.max(index, this.#first - 1)) * entryBytes;
    const log = { firstIndex: () => this.#first, lastIndex: () => this.#last, bytesAfter } as unknown as LogSizes;
    const space: LogSpace = { budgetBytes, lagBytesMax: budgetBytes, diskBytesMax };
    const matchIndex = this.#matchIndex as LogIndex;
    const isNear = (this.isNear = this.#last - matchIndex <= 500);
    const transfer = this.#transfer;
    const need = this.#follower.need({
      nowMs: 1000 * this.seconds,
      log,
      space,
      matchIndex,
      transfer,
      isLearner,
      isLow,
      isNear,
    });
    const allowed = need.type === 'log' ? need.allowanceBytes : Infinity;
    if (allowed < writeRate) this.delayedSeconds += 1;
    if (allowed <= 0) this.blockedSeconds += 1;
    this.#first = Math.max(this.#first, 1 + (need.type === 'log' ? need.index : this.#last - 1000));
    this.#last += Math.floor(Math.min(writeRate, Math.max(leakRate, allowed)) / entryBytes);
    this.logBytes = bytesAfter(0);
    this.lagBytesMax = Math.max(this.lagBytesMax, this.logBytes);
  }

  #receive(): void {
    const { stateBytes, transferRate, appendRate, entryBytes } = this.scene;
    const transfer = this.#transfer;
    if (transfer !== undefined && transfer.sentBytes < stateBytes) {
      this.#transfer = { ...transfer, sentBytes: transfer.sentBytes + transferRate };
    } else if (transfer !== undefined) {
      this.#position = transfer.index;
      this.#transfer = undefined;
    } else if (this.#position < this.#first - 1) {
      this.#transfer = { index: this.#last as LogIndex, sentBytes: 0, totalBytes: stateBytes };
      this.snapshots += 1;
    } else {
      this.#position = this.#matchIndex = Math.min(this.#last, this.#position + Math.floor(appendRate / entryBytes));
    }
  }
}

test.each([
  ['a large partition', { stateBytes: 200 * GiB }],
  ['fast writers', { writeRate: 100 * MiB }],
  ['a thin link', { stateBytes: 320 * MiB, transferRate: MiB, appendRate: MiB }],
])('with %s, a learner catches up after one snapshot and within the budget', (_, scene) => {
  const { snapshots, lagBytesMax } = new Model(scene).untilNear();
  expect(snapshots).toBe(1);
  expect(lagBytesMax).toBeLessThanOrEqual(budgetBytes);
});

test('writes go on throughout a transfer that they would outrun', () => {
  const model = new Model({}).run(600);
  expect([model.delayedSeconds > 0, model.blockedSeconds]).toEqual([true, 0]);
});

test('writes that fit the budget and are slower than the follower are never delayed', () => {
  expect(new Model({ stateBytes: 320 * MiB, writeRate: 5 * MiB }).untilNear().delayedSeconds).toBe(0);
});

test('writes that pass the meter may exceed the budget', () => {
  const { snapshots, lagBytesMax } = new Model({ leakRate: 8 * MiB }).untilNear();
  expect([snapshots, lagBytesMax > budgetBytes]).toEqual([1, true]);
});

test('a small disk lowers the budget, and is never exceeded by more than one step', () => {
  expect(new Model({ diskBytesMax: GiB }).untilNear().lagBytesMax).toBeLessThanOrEqual(GiB / 2);
  const flooded = new Model({ diskBytesMax: GiB, leakRate: 20 * MiB }).run(2000);
  expect(flooded.lagBytesMax).toBeLessThanOrEqual(GiB + 20 * MiB);
});

test('small entries are held only as far as their index fits into memory', () => {
  expect(new Model({ entryBytes: 64 }).untilNear().lagBytesMax / 64).toBeLessThanOrEqual(2 ** 23);
});

test('a voter that has had a snapshot is helped to catch up once', () => {
  const model = new Model({ isLearner: false, stateBytes: 320 * MiB }).run(1);
  model.scene.writeRate = 12 * MiB;
  const { delayedSeconds } = model.untilNear();
  expect([delayedSeconds > 0, model.run(1000).delayedSeconds]).toEqual([true, delayedSeconds]);
});

test('a voter on a thin link delays writes for less than a tenth of the time, and holds no more than the budget', () => {
  const scene = { isLearner: false, stateBytes: GiB, transferRate: 200 * KiB, appendRate: 200 * KiB };
  const model = new Model({ ...scene, writeRate: 5 * MiB }, { needsSnapshot: false });
  expect(model.run(1000, () => model.snapshots > 0).delayedSeconds).toBe(0);
  model.run(200_000);
  expect(model.delayedSeconds).toBeLessThan(model.seconds / 10);
  expect(model.lagBytesMax).toBeLessThan(1.1 * budgetBytes);
});

test.each([
  ['a transfer', 300, { transferRate: 0 }],
  ['a follower that receives entries', 700, { appendRate: 0 }],
])('%s stops delaying writes and holding the log once it stalls', (_, seconds, stall) => {
  const model = new Model({}).run(seconds);
  Object.assign(model.scene, stall);
  const { delayedSeconds } = model.run(11);
  expect(model.run(21).delayedSeconds).toBe(delayedSeconds);
  expect(model.logBytes).toBeLessThan(64 * MiB);
});

test('nothing is held for a node that is low on disk space', () => {
  const { lagBytesMax, delayedSeconds } = new Model({ isLow: true }).run(300);
  expect([lagBytesMax < 64 * MiB, delayedSeconds]).toEqual([true, 0]);
});
