/** Tells to which account of the scheduler the requests of a connection are charged. */
import type { Account } from '../../../cluster/scheduler/account.ts';
import type { KeyAccess, Principal } from '../../service/access.ts';
import type { CallerId } from '../../service/diagnosis/caller.ts';

/** Any other `Flotilla-Client` is ignored, because it never changes a result. */
const clientText = /^[\x21-\x7e]{1,64}$/;

export class ConnectionAccount {
  /** The sender of the last request that was passed to `of`. */
  caller: CallerId = { tokenId: '', address: '', client: '' };
  readonly #access: Pick<KeyAccess, 'holds'>;
  #header: string | string[] | undefined;
  #account: Account;

  /** `connection` differs from that of all other open connections. */
  constructor(access: Pick<KeyAccess, 'holds'>, connection: string) {
    this.#access = access;
    this.#account = { owner: '', client: '', connection };
  }

  /** Only a valid token counts. Anyone could otherwise invent owners, or use up the share of a token by naming its id. */
  of(principal: Principal, header: string | string[] | undefined): Account {
    const hasToken = principal.id !== '' && this.#access.holds(principal, 'status');
    const owner = hasToken ? principal.id : (principal.address ?? 'local');
    if (owner !== this.#account.owner || header !== this.#header) {
      // It is copied, because a slice would keep all headers of the request in memory for as long as the caller.
      const client = typeof header === 'string' && clientText.test(header) ? Buffer.from(header).toString() : '';
      this.caller = { tokenId: hasToken ? principal.id : '', address: plainAddress(principal.address), client };
      this.#header = header;
      this.#account = { owner, client, connection: this.#account.connection };
    }
    return this.#account;
  }
}

/** A dual-stack listener reports an IPv4 client in the IPv6 form. */
function plainAddress(address = 'local'): string {
  return address.replace(/^::ffff:(?=\d+\.)/, '');
}
