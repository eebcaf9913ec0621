/** The client of an embedded node. */
// oxlint-disable-next-line flotilla/sockets -- This agent opens no socket.
import { Agent } from 'node:http';
import type { Socket } from 'node:net';
import { Connection } from '../client/connection.ts';
import { clientLimits } from '../client/limits.ts';
import type { ConnectOptions } from '../client/options.ts';
import { Store } from '../client/store.ts';
import { nodeUrl, type Failure } from './messages.ts';
import type { NodeThread } from './node-thread.ts';

/** Closing the store stops the thread. Throws a FlotillaError (`invalid_argument`) for a malformed token. */
export function storeOn(thread: NodeThread, options: ConnectOptions): Store {
  return new Store(new ThreadConnection(thread, options));
}

class ThreadConnection extends Connection {
  readonly #thread: NodeThread;

  constructor(thread: NodeThread, { timeoutMs, autoBatch, token }: ConnectOptions) {
    super({
      ...{ servers: [nodeUrl], connectionsPerNode: clientLimits.connectionsPerNodeDefault, failFast: false },
      ...{ timeoutMs, autoBatch, token },
      transport: {
        dial: (_target, onBytes) => thread.connect().on('data', onBytes) as unknown as Socket,
        streamAgent: Object.assign(new Agent(), { createConnection: () => thread.connect() }),
      },
    });
    this.#thread = thread;
    void thread.failed.then((failure) => this.#fail(failure));
  }

  override async close(): Promise<void> {
    await super.close();
    await this.#thread.stop();
  }

  /** Leases are left alone: their renewals fail, so each reports that it is lost. */
  #fail({ code, reason, cause }: Failure): void {
    const detail = `The store has stopped: ${reason}. Fix the cause, close the store and open it again.`;
    const refusal = { code, detail, cause, outcome: 'not_applied', retryable: false } as const;
    this.watches.close(refusal);
    this.caller.close(refusal);
    this.operations.close();
  }
}
