/** Months in the life of an archive: random ways to run its backup, random faults, and the rules that must hold. */
import { markerName, parseName } from '../../../src/archive/names.ts';
import { verify } from '../../../src/archive/read/verify.ts';
import type { ContinuousBackup } from '../../../src/archive/write/continuous-backup.ts';
import type { Random } from '../../tools/simulator/random.ts';
import { dayMs } from '../fake-cluster.ts';
import { ArchiveWorld, hourMs, type Machine } from './world.ts';

const everyMs = 4 * hourMs;
const keepMs = 5 * dayMs;
const allClocks: readonly Machine[] = ['node', 'writer', 'disk'];

export class ArchiveLife {
  /** The first violation of each rule. */
  readonly violations: Record<string, string> = {};
  readonly #world = new ArchiveWorld();
  readonly #startedAtMs = this.#world.nowMs;
  readonly #random: Random;
  readonly #truncated = new Set<string>();
  /** Without any, a script runs once a day. */
  #processes: ContinuousBackup[] = [];
  #episode = '';
  #writes = 0;
  #damagedAtMs = 0;

  constructor(random: Random) {
    this.#random = random;
    this.#world.keepMs = keepMs;
    this.#world.disk.beforeRemove = (name) => this.#checkRemoval(name);
  }

  async run(days: number): Promise<void> {
    const episodes = Object.entries({
      'a wrong clock': () => this.#wrongClock(),
      'another wrong clock': () => this.#wrongClock(),
      'a mistake': () => this.#mistake(),
      'a failing store': () => this.#failingStore(),
      'a slow store': () => this.#slowStore(),
      'a full store': () => this.#fullStore(),
      'a damaged file': () => this.#damagedFile(),
      downtime: () => this.#downtime(),
    });
    await this.#recover();
    while (this.#world.nowMs - this.#startedAtMs < days * dayMs) {
      for (const [name, episode] of this.#random.shuffle(episodes)) {
        await this.#restart(this.#random.pick([0, 0, 1, 2]));
        this.#episode = name;
        await episode();
        await this.#recover();
      }
      await this.#checkSizeAtRest();
    }
    await this.#restart(0);
  }

  async #wrongClock(): Promise<void> {
    const machines = this.#random.pick<readonly Machine[]>([
      ['node'],
      ['writer'],
      ['disk'],
      ['node', 'writer'],
      allClocks,
    ]);
    const aheadMs = this.#random.pick([-1, 1]) * this.#random.pick([20_000, 5 * hourMs, 3 * dayMs, 400 * dayMs]);
    this.#episode += ` (${machines.join()}: ${aheadMs} ms)`;
    this.#world.setClocks(machines, aheadMs);
    await this.#steps(this.#random.whole(1, 4));
  }

  /** A later point with a slow clock is dated before the time to restore. */
  async #mistake(): Promise<void> {
    const world = this.#world;
    await this.#restart(0);
    await world.runScript('right');
    const atMs = world.nowMs;
    await world.time.advance(5000);
    await world.runScript('mistake');
    world.setClocks(allClocks.slice(0, this.#random.whole(1, 3)), -this.#random.pick([20_000, 3 * dayMs]));
    await world.runScript('mistake');
    const { state, refusal } = await world.restore(atMs);
    this.#check('a later write is not restored', state['a'] !== 'mistake');
    this.#check('an older point is not restored silently', state['a'] === 'right' || refusal !== undefined);
  }

  async #failingStore(): Promise<void> {
    const { disk, time, cluster } = this.#world;
    const failing = this.#random.shuffle(['list', 'read', 'write', 'remove']).slice(this.#random.whole(0, 3));
    const share = this.#random.pick([0.3, 1]);
    disk.refuses = (operation) => failing.includes(operation) && this.#random.chance(share);
    if (this.#random.chance(0.3)) cluster.compact();
    // A process retries every few seconds, so its faults are short.
    if (this.#processes.length === 0) return this.#steps(3);
    await time.advance(everyMs + 60_000);
    await this.#checkNewest();
  }

  async #slowStore(): Promise<void> {
    const delayMsMax = this.#random.pick([100, 2000, 60_000, 2 * everyMs]);
    this.#world.disk.delayMs = () => this.#random.whole(0, delayMsMax);
    await this.#steps(this.#processes.length === 0 ? 2 : 8);
  }

  async #fullStore(): Promise<void> {
    const world = this.#world;
    const processes = this.#processes.length;
    await this.#restart(0);
    await this.#steps(5);
    world.disk.capacityBytes = world.disk.usedBytes;
    world.keepMs = dayMs;
    await this.#restart(processes);
    await world.time.advance(60_000);
    const isStored = await this.#close(this.#processes.pop() ?? world.follow());
    this.#check('a shorter keep frees a full store', isStored);
    await this.#restart(0);
    world.keepMs = keepMs;
  }

  async #damagedFile(): Promise<void> {
    const world = this.#world;
    const { catalog } = await world.contents();
    const route = catalog.routeTo(catalog.files.at(-1)!);
    const name = this.#random.pick([markerName, ...route.map((file) => file.name)]);
    this.#damagedAtMs = world.nowMs;
    if (this.#random.chance(0.5)) world.disk.files.delete(name);
    else world.disk.truncate(name);
    if (name !== markerName) this.#truncated.add(name);
    if (this.#random.chance(0.3)) await this.#restart(this.#processes.length);
    await this.#steps(1);
  }

  async #downtime(): Promise<void> {
    await this.#restart(0);
    await this.#world.time.advance(this.#random.whole(1, 10) * dayMs);
    this.#world.cluster.compact();
  }

  async #recover(): Promise<void> {
    const world = this.#world;
    world.disk.heal();
    world.setClocks(allClocks, 0);
    await this.#steps(this.#processes.length === 0 ? 1 : 6);
    this.#check('the archive recovers', await this.#isCurrent());
    this.#check('the archive recovers', await this.#restoresLastWrite());
  }

  async #checkSizeAtRest(): Promise<void> {
    const world = this.#world;
    this.#episode = 'no fault';
    await this.#restart(this.#random.pick([0, 0, 1, 2]));
    const limitMs = keepMs + 3 * dayMs;
    for (const endMs = world.nowMs + limitMs; world.nowMs <= endMs;) await this.#steps(1);
    this.#check('expired chains are deleted', world.ageOf(world.names()[0]!) <= limitMs);
    this.#check('bases are few', world.names('base').length <= 8 * Math.max(1, this.#processes.length));
    const { errors } = await verify(await world.contents());
    this.#check('the archive verifies', errors.length === 0, errors.join());
    const atMs = world.nowMs - keepMs;
    const point = await world.restore(atMs).catch(() => undefined);
    this.#check('the oldest time to keep restores', point !== undefined && atMs - point.timeMs < dayMs + hourMs);
  }

  async #steps(count: number): Promise<void> {
    const world = this.#world;
    for (let step = 0; step < count; step += 1) {
      if (this.#random.chance(0.7)) this.#write();
      await world.time.advance(this.#processes.length === 0 ? dayMs : everyMs);
      await (this.#processes.length === 0 ? this.#close(world.follow()) : this.#checkNewest());
    }
  }

  async #restart(processes: number): Promise<void> {
    for (const backup of this.#processes) {
      if (this.#random.chance(0.3)) backup.abort();
      else await this.#close(backup);
    }
    this.#processes = Array.from({ length: processes }, () => this.#world.follow({ everyMs }));
    await this.#world.time.advance(1000);
  }

  async #close(backup: ContinuousBackup): Promise<boolean> {
    const world = this.#world;
    if (this.#random.chance(0.5)) await world.time.advance(this.#random.whole(0, 200));
    this.#write();
    const isStored = await world.finish(backup.close()).catch(() => this.#check('close() ends in time', false));
    if (isStored === true) this.#check('close() is true only with a point', await this.#restoresLastWrite());
    else this.#check('close() reports its failure', this.#hasErrorWithin(70_000));
    return isStored === true;
  }

  #write(): void {
    this.#writes += 1;
    this.#world.put('writes', String(this.#writes));
    this.#world.put(this.#random.pick(['b', 'c', 'd']), String(this.#writes), this.#random.pick([0, hourMs, keepMs]));
  }

  async #restoresLastWrite(): Promise<boolean> {
    const point = await this.#world.restore().catch(() => undefined);
    if (point === undefined) return false;
    const entries = (state = {}): string => Object.entries(state).map(String).toSorted().join();
    this.#check(
      'a point has its state',
      entries(point.state) === entries(this.#world.cluster.states.get(point.timeMs)),
    );
    return point.state['writes'] === String(this.#writes);
  }

  async #checkNewest(): Promise<void> {
    this.#check('the archive is current, or reports', (await this.#isCurrent()) || this.#hasErrorWithin(everyMs));
  }

  async #isCurrent(): Promise<boolean> {
    const world = this.#world;
    const catalog = (await world.contents()).catalog.without(this.#truncated);
    const newest = catalog.files.findLast((file) => catalog.rootOf(file) !== undefined);
    return newest !== undefined && world.nowMs - world.cutAtMs.get(newest.timeMs)! <= everyMs + 600_000;
  }

  #hasErrorWithin(ms: number): boolean {
    return (this.#world.errors.at(-1)?.atMs ?? 0) >= Math.max(this.#world.nowMs - ms, this.#damagedAtMs);
  }

  /** By the true time, a later base must cover the whole time to keep. */
  #checkRemoval(name: string): void {
    const world = this.#world;
    const later = world.names('base').filter((base) => parseName(base)!.order > parseName(name)!.order);
    const isCovered = later.some((base) => world.ageOf(base) >= world.keepMs - 1000);
    this.#check('no point is deleted early', isCovered, name);
  }

  #check(rule: string, holds: boolean, detail = ''): void {
    if (holds) return;
    const day = Math.floor((this.#world.nowMs - this.#startedAtMs) / dayMs);
    this.violations[rule] ??= `day ${day}, ${this.#episode}, ${this.#processes.length} processes ${detail}`;
  }
}
