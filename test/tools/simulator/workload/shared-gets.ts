/**
 * Reads a few keys with one shared read, and records each outcome as a get. A scan needs all partitions, so it shows
 * nothing through an isolated node. These reads do show what that node's own leaders return.
 */
import type { SharedOutcomes } from '../../../../src/cluster/routing/shared-read-messages.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { Focus } from './focus.ts';
import { readOf, type ScansOptions } from './scans.ts';
import { callService } from './service-call.ts';

export interface SharedGetsOptions extends Omit<ScansOptions, 'nodes'> {
  readonly focus: () => Focus<SimNode>;
}

export class SharedGets {
  readonly #options: SharedGetsOptions;
  #stopped = false;

  constructor(options: SharedGetsOptions) {
    this.#options = options;
  }

  start(): void {
    const { scheduler, random, everyMs } = this.#options;
    if (everyMs === 0) return;
    scheduler.after(random.exponential(everyMs), () => {
      if (this.#stopped) return;
      this.#read();
      this.start();
    });
  }

  stop(): void {
    this.#stopped = true;
  }

  #read(): void {
    const { random, trace, timeoutMs, now, done } = this.#options;
    const focus = this.#options.focus();
    const node = random.pick(focus.nodes);
    const keys = [...new Set([focus.keys, focus.keys, this.#options.keys].map((from) => random.pick(from)))];
    const call = now();
    trace.note(() => `shared read by ${node.nodeId} of ${keys.join(', ')}`);
    const run = async (): Promise<SharedOutcomes> => {
      const ports = node.servicePorts();
      const reads = keys.map((key) => ({ type: 'read', key: Buffer.from(key) }) as const);
      return ports?.backend.readShared(reads, { deadlineAt: ports.clock.monotonicMs() + timeoutMs }) ?? [];
    };
    callService(this.#options, { node, waitMs: 2 * timeoutMs, run }, (reply) => {
      if (reply.type !== 'response') return;
      const interval = { call, return: now() };
      const operations = keys.flatMap((key, at) => {
        const outcome = reply.result[at];
        if (outcome?.type !== 'value') return [];
        const { record, logTime } = outcome;
        return readOf(key, record && { record, logTime }, interval);
      });
      trace.text(`shared read ${operations.length}`);
      done(operations);
    });
  }
}
