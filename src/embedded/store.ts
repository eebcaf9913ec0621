/** The client of an embedded node. */
// oxlint-disable-next-line flotilla/sockets -- The link opens the agent's connections.
import { Agent } from 'node:http';
import { Connection } from '../client/connection.ts';
import { clientLimits } from '../client/limits.ts';
import type { ConnectOptions } from '../client/options.ts';
import { Store } from '../client/store.ts';
import { LeaseJournal } from './lease-journal.ts';
import type { Link } from './link.ts';
import { nodeUrl, type Failure } from './messages.ts';

/** Closing the store closes the link. Throws a FlotillaError (`invalid_argument`) for a malformed token. */
export function storeOn(link: Link, options: ConnectOptions): Store {
  return new Store(new LinkConnection(link, options));
}

/** Sends each request to the directory's host, whatever its address says. */
export function agentOn(link: Link): Agent {
  return Object.assign(new Agent(), { createConnection: () => link.dial() });
}

class LinkConnection extends Connection {
  readonly #link: Link;
  readonly #journal: LeaseJournal | undefined;

  constructor(link: Link, { timeoutMs, autoBatch, token }: ConnectOptions) {
    super({
      ...{ servers: [nodeUrl], connectionsPerNode: clientLimits.connectionsPerNodeDefault, failFast: false },
      ...{ timeoutMs, autoBatch, token },
      transport: {
        dial: (_target, onBytes) => link.dial(onBytes),
        streamAgent: agentOn(link),
        describe: () => link.describe(),
      },
    });
    this.#link = link;
    const { directory, role } = link.opening;
    // The next renewal may be too late to begin a takeover.
    const onNoHost = (): void => {
      if (this.keeper.hasLeases) link.maybeTakeOver();
    };
    this.keeper.observer = this.#journal = role === 'temporary' ? undefined : new LeaseJournal(directory, onNoHost);
    void link.failed.then((failure) => this.#fail(failure));
  }

  override async close(): Promise<void> {
    await super.close();
    this.#journal?.close();
    await this.#link.close();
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
