/** A machine that charges a node's requests, its storage and its traffic with peers to one processor. */
import type { RequestQueue } from '../../../../../src/cluster/scheduler/request-queue.ts';
import { defaults } from '../../../../../src/config/config.ts';
import type { Storage } from '../../../../../src/core/ports/storage.ts';
import type { TransportHandlers } from '../../../../../src/core/ports/transport.ts';
import { messageBytes } from '../../../../../src/network/transport/messages.ts';
import { encodeInPlace, payloadBytes } from '../../../../../src/network/transport/payloads.ts';
import type { NodeTransport } from '../../../../../src/server/node/parts.ts';
import { costs } from './costs.ts';
import type { IncomingRequest, Machine, MachineOptions } from './machine.ts';
import { Processor } from './processor.ts';
import { timedDatabase } from './timed-database.ts';

export function timedMachine(options: MachineOptions): Machine {
  const processor = new Processor(options);
  const { clock, schedule, input } = processor;
  return {
    clock,
    schedule,
    input,
    busyMs: () => processor.busyMs(),
    receive: (request, queue) => input(() => admit(request, queue, processor)),
    database: (database) => timedDatabase(database, processor),
    storage: (storage) => timedStorage(storage, processor),
    handlers: (handlers) => timedHandlers(handlers, processor),
    transport: (transport) => timedTransport(transport, processor),
  };
}

/** Follows `server/http/server/request-checks.ts` and `scheduling.ts`. */
function admit(request: IncomingRequest, queue: RequestQueue, processor: Processor): void {
  const { account, work, bytes = 0, isRenewal = false, timeoutMs } = request;
  processor.spend(costs.receive);
  queue.begin(account);
  const arrivedAt = processor.clock.monotonicMs();
  const end = (): void => {
    queue.end(account);
    processor.spend(costs.respond);
  };
  const refuse = (detail: string): void => {
    end();
    request.refuse(detail);
  };
  const start = (): void => {
    const leftMs = timeoutMs - Math.floor(processor.clock.monotonicMs() - arrivedAt);
    processor.spend(costs.start + bytes * costs.byte);
    void request.start(leftMs).then(end);
  };
  const reason = queue.overload(account, isRenewal);
  if (reason !== undefined) return refuse(reason);
  if (isRenewal || queue.maybeStart(account, work)) return start();
  const giveUpAt = arrivedAt + Math.min(timeoutMs, defaults.limits.receiveTimeoutMs) / 2;
  queue.wait({ account, giveUpAt, start, refuse, ...work });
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
  const send = transport.send.bind(transport);
  const request = transport.request.bind(transport);
  return Object.assign<NodeTransport, Pick<NodeTransport, 'send' | 'request'>>(transport, {
    send(to, partition, message) {
      processor.spend(messageBytes(message) * costs.byte);
      send(to, partition, message);
    },
    request: (to, kind, payload, ...rest) => timedCall(processor, payload, () => request(to, kind, payload, ...rest)),
  });
}

async function timedCall(processor: Processor, payload: unknown, call: () => Promise<unknown>): Promise<unknown> {
  processor.spend(costs.peerCall + payloadBytes(encodeInPlace(payload)) * costs.byte);
  const response = await call();
  processor.spend(payloadBytes(encodeInPlace(response)) * costs.byte);
  return response;
}
