/**
 * Holds a store's bearer token and decides which addresses may receive it.
 *
 * Safety: neither a valid certificate nor the right cluster id proves that an address is a member, because a public CA
 * vouches for any host and every response reveals the id. Trust therefore starts at the addresses that the application
 * configured, and extends only to the members that an already trusted node lists. TLS proves that the list came from
 * that node, and that a later connection reaches the listed host. A redirect grants nothing. `ClusterPin` also checks
 * the cluster id of each address, without the token, in case the address was reused.
 */
import { isLoopback, usesTls } from './addresses.ts';
import { invalidArgument } from '../flotilla-error.ts';
import type { TokenOptions } from '../options/security.ts';

const tokenCharactersMax = 4096;

export class TokenGuard {
  /** The value of the Authorization header. */
  #authorization: string | undefined;
  #version = 0;
  readonly #allowHttp: boolean;
  readonly #configured: readonly string[];
  #trusted: ReadonlySet<string>;

  /** Throws a FlotillaError (`invalid_argument`), which never quotes the token. */
  constructor(configured: readonly string[], { token, allowTokenOverHttp = false }: TokenOptions) {
    if (typeof allowTokenOverHttp !== 'boolean') throw invalidArgument('allowTokenOverHttp must be true or false.');
    this.#authorization = token === undefined ? undefined : `Bearer ${checkToken(token)}`;
    this.#allowHttp = allowTokenOverHttp;
    this.#configured = configured;
    this.#trusted = new Set(configured);
    const exposed = this.hasToken ? configured.find((node) => !this.#isPrivate(node)) : undefined;
    if (exposed !== undefined) {
      throw invalidArgument(
        `The token would be sent unencrypted to ${exposed}. Use https://, or set allowTokenOverHttp if the network ` +
          'is trusted.',
      );
    }
  }

  get hasToken(): boolean {
    return this.#authorization !== undefined;
  }

  /** Changes with the token. A request that was refused for an earlier one may be sent again. */
  get version(): number {
    return this.#version;
  }

  /** Throws like the constructor. A store without a token has not checked whether its addresses may receive one. */
  replace(token: string): void {
    if (!this.hasToken) throw invalidArgument('This store has no token to replace. Connect again, with the token.');
    const authorization = `Bearer ${checkToken(token)}`;
    if (authorization !== this.#authorization) this.#version += 1;
    this.#authorization = authorization;
  }

  /** Whether requests may go to `node`. A store without a token may use any address. */
  allows(node: string): boolean {
    return this.#authorization === undefined || this.#trusted.has(node);
  }

  /** `members` must come from a node that `allows` accepted. An address that is no longer listed loses its trust. */
  setMembers(members: readonly string[]): void {
    this.#trusted = new Set([...this.#configured, ...members.filter((node) => this.#isPrivate(node))]);
  }

  /** Adds the token to `headers` if `node` may receive it. */
  authorize(node: string, headers: Record<string, string>): void {
    if (this.#authorization !== undefined && this.#trusted.has(node)) headers['Authorization'] = this.#authorization;
  }

  #isPrivate(node: string): boolean {
    return usesTls(node) || this.#allowHttp || isLoopback(node);
  }
}

function checkToken(token: unknown): string {
  if (typeof token !== 'string') throw invalidArgument("token must be a string, as in readFileSync(path, 'utf8').");
  // Also removes a byte order mark.
  const text = token.trim();
  if (text === '') throw invalidArgument('The token is empty. Omit it to connect without one.');
  if (text.length > tokenCharactersMax || !/^[\x21-\x7e]+$/.test(text)) {
    throw invalidArgument('The token is malformed. Pass only the token itself: one word that starts with flt_.');
  }
  return text;
}
