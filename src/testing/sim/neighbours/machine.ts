/** A machine that charges a node's storage and its traffic with peers to one processor. */
import { WriteAdmission } from '../../../cluster/scheduler/write-admission.ts';
import { defaults } from '../../../config/config.ts';
import type { Storage } from '../../../core/ports/storage.ts';
import type { TransportHandlers } from '../../../core/ports/transport.ts';
import { messageBytes } from '../../../network/transport/messages.ts';
import { encodeInPlace, payloadBytes } from '../../../network/transport/payloads.ts';
import type { NodeTransport } from '../../../server/node/composition.ts';
import { openNodeStorage } from '../../../storage/node-storage.ts';
import { smallCacheConfig } from '../memory-storage.ts';
import type { Machine } from '../traffic/world.ts';
import { costs } from './costs.ts';
import { poolThreads, type Processor } from './processor.ts';
import { timedDatabase } from './timed-database.ts';

/** The data exceeds it, so that listings reach the database. */
const valueCacheBytes = 256 * 1024;

export async function timedMachine(processor: Processor, onFailure: (error: unknown) => void): Promise<Machine> {
  const { clock, schedule } = processor;
  const admission = new WriteAdmission({ limits: defaults.limits, now: () => clock.monotonicMs() });
  const storage = await openNodeStorage({
    databases: { log: timedDatabase(processor), state: timedDatabase(processor) },
    highWater: { read: () => undefined, write: () => undefined, close: () => undefined },
    config: { ...smallCacheConfig, valueCacheBytes },
    incarnation: 1,
    after: (delayMs, callback) => clock.after(delayMs, callback),
    afterTurn: schedule,
    meter: { batchBegun: (database) => (database === 'log' ? admission.flushBegun() : (): void => undefined) },
    onFailure,
  });
  return {
    parts: { clock, schedule, admission, threads: poolThreads, storage: timedStorage(storage, processor) },
    busyMs: () => processor.busyMs(),
    attach(binding, attach) {
      const handlers = timedHandlers(binding.handlers, processor);
      return timedTransport(attach({ ...binding, handlers }, processor.input), processor);
    },
  };
}

function timedStorage(storage: Storage, processor: Processor): Storage {
  const stageState = storage.stageState.bind(storage);
  const values = storage.values.bind(storage);
  return Object.assign<Storage, Pick<Storage, 'stageState' | 'values'>>(storage, {
    stageState(partition, writes, ...rest) {
      processor.spend(writes.length * costs.appliedWrite);
      stageState(partition, writes, ...rest);
    },
    async values(partition, range) {
      const page = await values(partition, range);
      processor.spend(page.values.length * costs.listedKey);
      return page;
    },
  });
}

function timedHandlers(handlers: TransportHandlers, processor: Processor): TransportHandlers {
  return {
    ...handlers,
    onMessage(from, partition, message) {
      processor.spend(costs.raftMessage + messageBytes(message) * costs.byte);
      handlers.onMessage(from, partition, message);
    },
    onRequest: (from, kind, payload, lane) =>
      timedCall(processor, payload, () => handlers.onRequest(from, kind, payload, lane)),
  };
}

function timedTransport(transport: NodeTransport, processor: Processor): NodeTransport {
  return {
    ...transport,
    send(to, partition, message) {
      processor.spend(messageBytes(message) * costs.byte);
      transport.send(to, partition, message);
    },
    request: (to, kind, payload, ...rest) =>
      timedCall(processor, payload, () => transport.request(to, kind, payload, ...rest)),
  };
}

async function timedCall(processor: Processor, payload: unknown, call: () => Promise<unknown>): Promise<unknown> {
  processor.spend(costs.peerCall + payloadBytes(encodeInPlace(payload)) * costs.byte);
  const response = await call();
  processor.spend(payloadBytes(encodeInPlace(response)) * costs.byte);
  return response;
}
