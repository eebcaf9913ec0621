/** A watcher of simulated nodes that reconnects with its last cursor at a given node. */
import { parseCursor, type WatchTarget } from '../../../src/server/service/watch/cursor.ts';
import type { WatchOutcome } from '../../../src/server/service/watch/hub.ts';
import type { WatchSink } from '../../../src/server/service/watch/watcher.ts';
import type { Nodes } from './world.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';

const all: WatchTarget = { type: 'prefix', bytes: Buffer.alloc(0) };

export class Listener {
  /** `put key`, in the order in which it was told. */
  readonly told: string[] = [];
  /** Revisions, likewise. */
  readonly versions: number[] = [];
  bookmarks = 0;
  cursor: string | undefined;
  at: string | undefined;
  ended: string | undefined;
  /** Takes nothing while this is so. */
  stuck = false;
  untaken = 0;
  #close: () => void = () => undefined;
  #unstick: () => void = () => undefined;
  readonly #nodes: Nodes;
  readonly #target: WatchTarget;

  constructor(nodes: Nodes, target = all) {
    this.#nodes = nodes;
    this.#target = target;
  }

  async watch(at: string): Promise<WatchOutcome['type']> {
    this.ended = undefined;
    this.at = at;
    const from = this.cursor === undefined ? undefined : parseCursor(this.#target, this.cursor);
    if (typeof from === 'string') throw new Error(`the cursor is ${from}`);
    const watch = this.#nodes
      .node(at)
      .watch({ target: this.#target, from, begin: () => this.#sink() }, clientContext(3000));
    const { outcome } = await this.#nodes.done(watch);
    if (outcome === undefined) throw new Error(`${at} is not up`);
    if (outcome.type === 'refused') throw new Error(outcome.detail);
    if (outcome.type === 'watching') this.#close = outcome.close;
    return outcome.type;
  }

  close(): void {
    this.#close();
  }

  unstick(): void {
    this.stuck = false;
    this.untaken = 0;
    this.#nodes.world.scheduler.maySettlePromises();
    this.#unstick();
  }

  #sink(): WatchSink {
    return {
      event: (change, _partition, cursor) => {
        this.told.push(`${change.type} ${Buffer.from(change.key).toString()}`);
        this.versions.push(change.revision);
        this.cursor = cursor;
        if (this.stuck) this.untaken += change.type === 'put' ? change.value.length : 0;
      },
      bookmark: (cursor) => {
        this.bookmarks += 1;
        this.cursor = cursor;
      },
      synced: () => undefined,
      end: (end) => (this.ended = end.type),
      queuedBytes: () => this.untaken,
      drained: () => (this.stuck ? new Promise((resolve) => (this.#unstick = resolve)) : Promise.resolve()),
    };
  }
}

/** Starts a watch of a prefix. */
export async function listen(nodes: Nodes, at: string, prefix: string): Promise<Listener> {
  const listener = new Listener(nodes, { type: 'prefix', bytes: Buffer.from(prefix) });
  const outcome = await listener.watch(at);
  if (outcome !== 'watching') throw new Error(`the watch did not start: ${outcome}`);
  return listener;
}
