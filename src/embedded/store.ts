/** The client of an embedded node. */
import type { Refusal } from '../client/calls/responses.ts';
import { Connection } from '../client/connection.ts';
import { clientLimits } from '../client/limits.ts';
import type { ConnectOptions } from '../client/options.ts';
import { Store } from '../client/store.ts';
import { LeaseJournal } from './lease-journal.ts';
import type { EmbeddedLink } from './link.ts';
import { nodeUrl, type Failure } from './messages.ts';

/** Closing the store closes the link. Throws a FlotillaError (`invalid_argument`) for a malformed token. */
export function storeOn(link: EmbeddedLink, options: ConnectOptions): Store {
  return new Store(new LinkConnection(link, options));
}

class LinkConnection extends Connection {
  readonly #link: EmbeddedLink;
  readonly #journal: LeaseJournal | undefined;

  constructor(link: EmbeddedLink, { timeoutMs, autoBatch, token }: ConnectOptions) {
    super({
      ...{ servers: [nodeUrl], connectionsPerNode: clientLimits.connectionsPerNodeDefault, failFast: false },
      ...{ timeoutMs, autoBatch, token },
      transport: {
        dial: (_target, onBytes) => link.dial(onBytes),
        describe: () => link.describe(),
        explain: (refusal) => explained(refusal, link),
      },
    });
    this.#link = link;
    const { directory, role } = link.opening;
    // The next renewal may be too late to begin a takeover.
    const onNoHost = (): void => {
      if (this.keeper.hasLeases) link.maybeTakeOver();
    };
    this.keeper.observer = this.#journal = role === 'temporary' ? undefined : new LeaseJournal(directory, onNoHost);
    link.onHost = () => this.caller.retryNow();
    void link.failed.then((failure) => this.#fail(failure));
  }

  override async close(): Promise<void> {
    // Starting a node only to revoke leases is needless: the next host ends them, according to the journal.
    if (this.#journal?.isComplete === true) this.#link.insteadOfTakeover = () => this.caller.close();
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

/** Names the host instead of an address at which nothing listens, and says why a takeover has failed. */
function explained(refusal: Refusal, link: EmbeddedLink): Refusal {
  const { takeoverFailure } = link;
  const isWithoutHost = refusal.code === 'unreachable' || refusal.code === 'deadline_exceeded';
  if (isWithoutHost && takeoverFailure !== undefined) {
    const detail = `The store has no host, and cannot take over: ${takeoverFailure.reason}. The next call tries again.`;
    const code = takeoverFailure.code === 'storage_failed' ? takeoverFailure.code : refusal.code;
    return { ...refusal, code, detail, cause: takeoverFailure.cause };
  }
  const detail = refusal.detail.replace(' Check the addresses and that the nodes are running.', '');
  return { ...refusal, detail: detail.replaceAll(nodeUrl, () => link.describe()) };
}
