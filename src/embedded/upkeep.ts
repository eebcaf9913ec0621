/** What the host of a lasting directory does besides serving: it counts closed time, and looks after other stores. */
import fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Logger } from '../base/logger.ts';
import type { RunningNode } from '../server/node/node.ts';
import { countClosedTime, updateMark } from './closed-time.ts';
import { giveStoreToOwner } from './directory.ts';
import { LeaseHolders } from './lease-holders.ts';
import { toolGraceMs, type ThreadData } from './messages.ts';
import { runPath, wantedName } from './rendezvous.ts';

/** Polling costs less than the node's own ticks, and unlike `fs.watch` it has no limit per user. */
const pollMs = 100;
const pollsPerOwnerCheck = 10;
const roundPauseMs = 5;

export class Upkeep {
  readonly #node: RunningNode['internals'];
  readonly #data: ThreadData;
  readonly #logger: Logger;
  readonly #holders: LeaseHolders;
  #state: 'starting' | 'running' | 'stopped' = 'starting';

  constructor({ internals }: RunningNode, data: ThreadData, logger: Logger) {
    this.#node = internals;
    this.#data = data;
    this.#logger = logger;
    this.#holders = new LeaseHolders(data.directory, internals.servicePorts);
  }

  /** Call it once the node is ready, and serve no request until it resolves. */
  async start(): Promise<void> {
    // A survey that fails does not show that no store lives.
    const { hasLiving } = await this.#holders.survey().catch(() => ({ hasLiving: true }));
    if (this.#state === 'stopped') return;
    this.#state = 'running';
    countClosedTime(this.#node, { isTakeover: this.#data.isTakeover || hasLiving });
    const { reaper } = this.#node;
    reaper.yieldsUntil = this.#removeAllLeases();
    await reaper.yieldsUntil.finally(() => (reaper.yieldsUntil = undefined));
    void this.#poll();
  }

  stop(): void {
    // Before the closed time is counted, a new mark would lose it.
    if (this.#state === 'running') this.#updateMark();
    this.#state = 'stopped';
  }

  /** Resolves when a command or stand-in must make way for an application. */
  async untilWanted(): Promise<void> {
    while (!fs.existsSync(runPath(this.#data.directory, wantedName))) await sleep(pollMs);
    if (this.#data.needsOneHost === true) await sleep(toolGraceMs);
  }

  #isRunning(): boolean {
    return this.#state === 'running';
  }

  /** This has no deadline, because reads would see what is left. Each round makes progress unless the node has failed. */
  async #removeAllLeases(): Promise<void> {
    while (this.#isRunning() && !(await this.#removeLeases())) await sleep(roundPauseMs);
  }

  /** Returns whether no lease is left that has expired or whose store is gone. */
  async #removeLeases(): Promise<boolean> {
    const haveEnded = await this.#endLeasesOfGone();
    return (await this.#holders.removeExpired()) && haveEnded;
  }

  async #endLeasesOfGone(): Promise<boolean> {
    const { gone } = await this.#holders.survey();
    return this.#holders.endLeasesOf(gone);
  }

  async #poll(): Promise<void> {
    for (let polls = 0; this.#isRunning(); polls += 1) {
      await sleep(pollMs);
      if (!this.#isRunning()) return;
      this.#updateMark();
      if (polls % pollsPerOwnerCheck === 0) giveStoreToOwner(this.#data.directory);
      await this.#endLeasesOfGone().catch(this.#warn);
    }
  }

  #updateMark(): void {
    try {
      updateMark(this.#node);
    } catch (error) {
      this.#warn(error);
    }
  }

  /** The next poll tries again. The node notices by itself if its disk or directory has failed. */
  readonly #warn = (error: unknown): void => this.#logger.warn({ err: error }, 'upkeep of the directory failed');
}
