/** The options of `connect` for TLS and tokens. */

export interface TlsOptions {
  /**
   * The contents (not the path) of the CA certificates to trust, such as the `ca.pem` that `flotilla init` wrote. They
   * replace the default, which is the CAs that Node.js trusts.
   */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[] | undefined;
}

export interface TokenOptions {
  /**
   * The bearer token. Surrounding whitespace is ignored. It is sent only to the given addresses and to the members that
   * they list.
   */
  readonly token?: string | undefined;
  /** Allows sending the token unencrypted to addresses other than loopback. Default false. */
  readonly allowTokenOverHttp?: boolean | undefined;
}
