/** What one start of a node runs on. A seed selects this machine, whose work takes no time, or `timed-machine.ts`. */
import type { Clock } from '../../../../../src/base/clock.ts';
import type { Account } from '../../../../../src/cluster/scheduler/account.ts';
import type { RequestQueue, RequestWork } from '../../../../../src/cluster/scheduler/request-queue.ts';
import type { Storage } from '../../../../../src/core/ports/storage.ts';
import type { TransportHandlers } from '../../../../../src/core/ports/transport.ts';
import type { NodeTransport } from '../../../../../src/server/node/parts.ts';
import type { StateDatabase } from '../../../../../src/storage/database.ts';
import type { SimScheduler } from '../scheduler.ts';
import { SimClock, type ClockSetting } from '../sim-clock.ts';

export interface Machine {
  readonly clock: Clock;
  /** Like `setImmediate`. */
  readonly schedule: (turn: () => void) => void;
  /** Runs the callback of an event from the network or the disk. */
  readonly input: (event: () => void) => void;
  /** How long the work so far still takes. Its output leaves only then. */
  busyMs(): number;
  /** Starts or refuses a client's request. */
  receive(request: IncomingRequest, queue: RequestQueue): void;
  /** Each wraps a port, so that its use takes time. */
  database(database: StateDatabase): StateDatabase;
  storage(storage: Storage): Storage;
  handlers(handlers: TransportHandlers): TransportHandlers;
  transport(transport: NodeTransport): NodeTransport;
}

export interface MachineOptions {
  readonly scheduler: SimScheduler;
  readonly setting: ClockSetting;
  /** Runs an event in the node's process: at once, after a pause, or never if the process has ended. */
  readonly deliver: (event: () => void) => void;
}

export interface IncomingRequest {
  readonly account: Account;
  readonly work: RequestWork;
  /** The size of its body and of its response. */
  readonly bytes?: number | undefined;
  readonly isRenewal?: true | undefined;
  readonly timeoutMs: number;
  /** Is given what is left of the timeout. Its promise resolves when the request ends, and must not reject. */
  readonly start: (leftMs: number) => Promise<unknown>;
  /** The node is overloaded, and the request had no effect. */
  readonly refuse: (detail: string) => void;
}

/** The duration of an event loop turn. Input that arrives meanwhile is handled in the next one. */
export const turnMs = 0.05;

export function instantMachine({ scheduler, setting, deliver }: MachineOptions): Machine {
  return {
    clock: new SimClock(scheduler, setting, deliver),
    schedule: (turn) => void scheduler.after(turnMs, () => deliver(turn)),
    input: deliver,
    busyMs: () => 0,
    receive: ({ start, timeoutMs }) => deliver(() => void start(timeoutMs)),
    database: (database) => database,
    storage: (storage) => storage,
    handlers: (handlers) => handlers,
    transport: (transport) => transport,
  };
}
