/** Tells to which account of the scheduler the requests of a connection are charged. */
import type { Account } from '../../../cluster/scheduler/account.ts';
import type { KeyAccess, Principal } from '../../service/access.ts';

/** Any other `Flotilla-Client` is ignored, because it never changes a result. */
const clientText = /^[\x21-\x7e]{1,64}$/;

export class ConnectionAccount {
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
      const client = typeof header === 'string' && clientText.test(header) ? header : '';
      this.#header = header;
      this.#account = { owner, client, connection: this.#account.connection };
    }
    return this.#account;
  }
}
