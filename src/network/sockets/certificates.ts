/** A node's current TLS credentials. Reloads them when their files change, and warns before they expire. */
import type { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { assert } from '../../base/assert.ts';
import type { Logger } from '../../base/logger.ts';
import type { Config } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import { readPemFile, TlsFileError } from './pem-files.ts';
import { buildCredentials, type Credentials, type TlsFiles } from './tls-credentials.ts';

export interface CertificatesOptions {
  readonly config: Pick<Config, 'nodeId' | 'http' | 'tls'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface CertificateReadings {
  /** In milliseconds since 1970. `ca` is the first of the certificate's issuers to expire, if any is known. */
  readonly expiresAt: { readonly node: number; readonly ca: number | undefined };
  /** The files cannot be used, so the node still presents what it loaded earlier. */
  readonly reloadFailed: boolean;
}

interface Loaded {
  readonly files: TlsFiles;
  readonly credentials: Credentials;
}

/** A warning is repeated at this interval while its cause lasts. */
const repeatWarningMs = 3_600_000;

export class Certificates {
  readonly #options: CertificatesOptions;
  #loaded: Loaded;
  #reloadFailed = false;
  readonly #warned = new Map<'reload' | 'node' | 'ca', { readonly message: string; readonly atMs: number }>();
  /** Undefined once closed. */
  #cancelCheck: (() => void) | undefined;

  /** Rejects with a `TlsFileError`. */
  static async open(options: CertificatesOptions): Promise<Certificates> {
    return new Certificates(options, await load(await readFiles(options), options));
  }

  private constructor(options: CertificatesOptions, loaded: Loaded) {
    this.#options = options;
    this.#loaded = loaded;
    this.#announce('loaded the TLS certificate');
    this.#warnOfExpiry();
    this.#scheduleCheck();
  }

  /** Read it for each new connection. A reload replaces the object and does not affect open connections. */
  get current(): Credentials {
    return this.#loaded.credentials;
  }

  readings(): CertificateReadings {
    const { node, ca } = firstToExpire(this.current);
    return { expiresAt: { node: expiryOf(node), ca: ca && expiryOf(ca) }, reloadFailed: this.#reloadFailed };
  }

  close(): void {
    this.#cancelCheck?.();
    this.#cancelCheck = undefined;
  }

  /** Polls, because file system events miss replaced symbolic links and do not work on every kind of mount. */
  #scheduleCheck(): void {
    this.#cancelCheck = this.#options.clock.after(this.#options.config.tls.reloadIntervalMs, () => {
      void this.#reload().then(() => {
        if (this.#cancelCheck === undefined) return;
        this.#warnOfExpiry();
        this.#scheduleCheck();
      });
    });
  }

  /** Replaces all three files or none. Rejected files are tried again, as they may only be waiting to become valid. */
  async #reload(): Promise<void> {
    try {
      const files = await readFiles(this.#options);
      if ((['cert', 'key', 'ca'] as const).some((name) => files[name]?.text !== this.#loaded.files[name]?.text)) {
        this.#loaded = await load(files, this.#options);
        this.#announce('reloaded the TLS certificate');
      }
      this.#reloadFailed = false;
      this.#warned.delete('reload');
    } catch (error) {
      // Whatever is wrong with the new files, it must not stop a node that has working credentials.
      this.#reloadFailed = true;
      const reason = error instanceof TlsFileError ? error.message : String(error);
      this.#warn('reload', `cannot reload the TLS files, so the previous ones stay in use: ${reason}`);
    }
  }

  #announce(message: string): void {
    const { config, logger } = this.#options;
    const { certificate } = this.current;
    logger.info({ serial: certificate.serialNumber, expires: new Date(expiryOf(certificate)).toISOString() }, message);
    if (config.tls.http === 'off' || !URL.canParse(config.http.advertise)) return;
    const host = new URL(config.http.advertise).hostname.replace(/^\[(.*)\]$/, '$1');
    if ((isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined) return;
    logger.warn(`clients will reject the TLS certificate at ${host}: add that host to its subject alternative names`);
  }

  #warnOfExpiry(): void {
    const { config, clock } = this.#options;
    const certificates = firstToExpire(this.current);
    for (const kind of ['node', 'ca'] as const) {
      const certificate = certificates[kind];
      if (certificate === undefined) continue;
      const expiresAt = expiryOf(certificate);
      const remainingMs = expiresAt - clock.wallMs();
      // Short-lived certificates are normally renewed with a third of their lifetime left, which is no cause for alarm.
      const lifetimeMs = expiresAt - Date.parse(certificate.validFrom);
      if (remainingMs > Math.min(config.tls.expiryWarningMs, lifetimeMs / 4)) continue;
      const subject = kind === 'node' ? "this node's TLS certificate" : "a CA certificate in this node's chain";
      const when = `${remainingMs < 0 ? 'expired' : 'expires'} at ${new Date(expiresAt).toISOString()}`;
      this.#warn(kind, `${subject} ${when}; renew it, because new connections fail after that time`);
    }
  }

  #warn(kind: 'reload' | 'node' | 'ca', message: string): void {
    const atMs = this.#options.clock.monotonicMs();
    const last = this.#warned.get(kind);
    if (last?.message === message && atMs - last.atMs < repeatWarningMs) return;
    this.#warned.set(kind, { message, atMs });
    this.#options.logger.warn(message);
  }
}

async function readFiles({ config: { tls } }: CertificatesOptions): Promise<TlsFiles> {
  assert(tls.certFile !== undefined && tls.keyFile !== undefined, 'TLS has a certificate and a key');
  assert(tls.peer === 'off' || tls.caFile !== undefined, 'peer TLS has a CA');
  return {
    cert: await readPemFile('tls.certFile', tls.certFile),
    key: await readPemFile('tls.keyFile', tls.keyFile),
    ca: tls.caFile === undefined ? undefined : await readPemFile('tls.caFile', tls.caFile),
  };
}

async function load(files: TlsFiles, { config, clock }: CertificatesOptions): Promise<Loaded> {
  const nodeId = config.tls.peer === 'off' ? undefined : config.nodeId;
  return { files, credentials: await buildCredentials(files, { nodeId, nowMs: clock.wallMs() }) };
}

function firstToExpire({ certificate, issuers }: Credentials): {
  readonly node: X509Certificate;
  readonly ca: X509Certificate | undefined;
} {
  return { node: certificate, ca: issuers.toSorted((a, b) => expiryOf(a) - expiryOf(b))[0] };
}

function expiryOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}
