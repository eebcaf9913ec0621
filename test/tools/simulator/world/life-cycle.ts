/** The life cycle of a simulated node's process: how it starts, pauses, fails and ends. `SimNode` is its interface. */
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { EmptiedDirectory, type ComposedNode } from '../../../../src/server/node/composition.ts';
import type { IdentityStore } from '../../../../src/core/ports/identity.ts';
import type { Storage } from '../../../../src/core/ports/storage.ts';
import { StorageCorruption } from '../../../../src/storage/corruption.ts';
import type { Random } from '../random.ts';
import type { SimDisk } from './disk.ts';
import { turnMs, type Machine } from './machine/machine.ts';
import type { ReplicaKeys } from './observed-storage.ts';
import type { ClockSetting } from './sim-clock.ts';
import type { World } from './world.ts';

export interface SimNodeOptions {
  readonly world: World;
  readonly nodeId: NodeId;
  readonly number: number;
  readonly disk: SimDisk;
  readonly random: Random;
  readonly clock: ClockSetting;
  /** It is not an initial member, so it waits to join. */
  readonly joins: boolean;
  /** Whether the disk was corrupted on purpose, so that the node is right to report it. */
  readonly corruptionExpected: () => boolean;
  /** The node stopped by itself because its disk failed. */
  readonly onStopped: () => void;
}

export type NodeState = 'down' | 'starting' | 'up' | 'quarantined';

/** One lifetime of the node's process. */
export interface Start {
  over: boolean;
  node: ComposedNode | undefined;
  closing: boolean;
  storage: Storage | undefined;
  identity?: IdentityStore;
  machine?: Machine;
  /** Set once the node has asked to join. */
  joinAddresses?: readonly string[];
  /** Whether startup has finished, after which only requests create promises. */
  settled: boolean;
  /** Client and peer requests in flight. */
  requests: number;
}

export class LifeCycle {
  state: NodeState = 'down';
  /** The latest start, which may be over. */
  current: Start = { over: true, node: undefined, closing: false, storage: undefined, settled: true, requests: 0 };
  /** The node's replicas, as the Raft checker knows them. */
  keys: ReplicaKeys = new Map();
  /** Its disk was wiped at least once. */
  wiped = false;
  paused = false;
  pauses = 0;
  starts = 0;
  readonly #options: SimNodeOptions;
  readonly #open: (start: Start, joins: boolean) => Promise<void>;
  #backlog: (() => void)[] = [];
  #endListeners = new Set<() => void>();

  /** `open` builds the node of a start, and sets the state to `up`. */
  constructor(options: SimNodeOptions, open: (start: Start, joins: boolean) => Promise<void>) {
    this.#options = options;
    this.#open = open;
  }

  start(joins: boolean): void {
    if (this.state !== 'down') return;
    this.state = 'starting';
    this.starts += 1;
    const start: Start = {
      over: false,
      node: undefined,
      closing: false,
      storage: undefined,
      settled: false,
      requests: 0,
    };
    this.current = start;
    this.note('starts');
    this.#options.world.scheduler.maySettlePromises();
    this.#open(start, joins).catch((error: unknown) => {
      if (!start.over) this.failed(start, error);
    });
  }

  kill(): void {
    if (!this.#end('is killed')) return;
    this.#options.disk.kill();
  }

  shutDown(): void {
    const start = this.current;
    const { node, storage } = start;
    if (node === undefined || storage === undefined || this.state !== 'up' || start.closing) return;
    start.closing = true;
    this.note('shuts down');
    start.requests += 1;
    const closed = async (): Promise<void> => {
      await node.handOver();
      await node.close();
      await storage.close();
    };
    this.#options.world.scheduler.maySettlePromises();
    closed().then(
      () => {
        if (start.over) return;
        this.#end('has shut down');
        this.#options.disk.kill();
      },
      (error: unknown) => {
        if (!start.over) this.failed(start, error);
      },
    );
  }

  cutPower(): void {
    if (!this.#end('loses its power')) return;
    this.#options.disk.cutPower();
  }

  wipe(): void {
    this.kill();
    this.#options.disk.wipe();
    this.wiped = true;
    this.#options.world.raftChecker.wiped(this.#options.nodeId);
    this.note('has lost all that it had stored');
  }

  pause(): void {
    if (this.state === 'up' || this.state === 'starting') {
      this.paused = true;
      this.pauses += 1;
      const pause = this.pauses;
      const { scheduler, network, config } = this.#options.world;
      scheduler.after(config.transport.silenceTimeoutMs, () => {
        if (this.paused && this.pauses === pause) network.freeze(this.#options.nodeId);
      });
      this.note('is paused');
    }
  }

  resume(): void {
    if (!this.paused) return;
    this.paused = false;
    this.#options.world.network.thaw(this.#options.nodeId);
    this.note('goes on');
    const backlog = this.#backlog;
    this.#backlog = [];
    this.#options.world.scheduler.maySettlePromises();
    for (const event of backlog) event();
  }

  onEnd(ended: () => void): () => void {
    const listeners = this.#endListeners;
    listeners.add(ended);
    return () => void listeners.delete(ended);
  }

  guarded(start: Start, event: () => void): void {
    if (start.over) return;
    if (this.paused) {
      this.#backlog.push(() => this.guarded(start, event));
      return;
    }
    try {
      event();
    } catch (error) {
      this.failed(start, error);
    }
    if (start.requests > 0 || !start.settled) this.#options.world.scheduler.maySettlePromises();
  }

  /** Handles a fatal error of the node. It is expected if the disk failed or was corrupted, and a bug otherwise. */
  failed(start: Start, error: unknown): void {
    const { world, onStopped } = this.#options;
    if (error instanceof StorageCorruption && this.#options.corruptionExpected()) {
      this.#end(`is in doubt: ${error.message}`);
      this.#options.disk.kill();
      this.state = 'quarantined';
      return;
    }
    if (error instanceof EmptiedDirectory && this.wiped) {
      this.#end(`stops: ${error.message}`);
      this.#options.disk.kill();
      world.scheduler.after(turnMs, () => this.start(true));
      return;
    }
    if (isDiskError(error)) {
      this.#end(`stops: ${error.message}`);
      this.#options.disk.kill();
      onStopped();
      return;
    }
    start.over = true;
    world.violated(error);
  }

  #end(what: string): boolean {
    if (this.current.over) return false;
    const { world } = this.#options;
    this.note(what);
    this.current.over = true;
    this.state = 'down';
    this.paused = false;
    this.#backlog = [];
    world.network.thaw(this.#options.nodeId);
    world.network.detach(this.#options.nodeId);
    world.sockets?.detach(this.#options.nodeId);
    for (const key of this.keys.values()) world.raftChecker.crashed(key);
    const listeners = this.#endListeners;
    this.#endListeners = new Set();
    for (const ended of listeners) ended();
    return true;
  }

  note(what: string): void {
    const { trace } = this.#options.world;
    trace.text(what);
    trace.mix(this.#options.number);
    trace.note(() => `${this.#options.nodeId} ${what}`);
  }
}

function isDiskError(error: unknown): error is Error {
  return error instanceof Error && 'code' in error && (error.code === 'EIO' || error.code === 'ENOSPC');
}

/** Counts `work` as a request in flight. */
export async function counted<T>(start: Start, work: Promise<T>): Promise<T> {
  start.requests += 1;
  try {
    return await work;
  } finally {
    start.requests -= 1;
  }
}
