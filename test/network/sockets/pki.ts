/** Certificates for tests, written to temporary files as a node reads them. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { silentLogger, type Logger } from '../../../src/base/logger.ts';
import { defaults, type TlsConfig } from '../../../src/config/config.ts';
import { Certificates, type CertificatesOptions } from '../../../src/network/sockets/certificates.ts';
import { systemClock } from '../../../src/server/node/clock.ts';
import { issueNodeCertificate, type PemCredentials, type Validity } from '../../../src/network/pki/certificates.ts';

export interface Pem {
  readonly cert: string | Buffer;
  readonly key: string | Buffer;
  readonly ca: string | Buffer;
}

export type TlsPaths = Readonly<Record<'certFile' | 'keyFile' | 'caFile', string>>;

/** Removed when the test ends. */
export function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-tls-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

export async function issue(
  ca: PemCredentials,
  nodeId: string,
  validity: Validity = {},
): Promise<PemCredentials & { readonly ca: string }> {
  return { ...(await issueNodeCertificate(ca, { nodeId, hosts: ['127.0.0.1'], ...validity })), ca: ca.cert };
}

export function pathsIn(directory: string): TlsPaths {
  return {
    certFile: join(directory, 'tls.crt'),
    keyFile: join(directory, 'tls.key'),
    caFile: join(directory, 'ca.crt'),
  };
}

export function writePem({ cert, key, ca }: Pem, paths = pathsIn(temporaryDirectory())): TlsPaths {
  writeFileSync(paths.certFile, cert);
  writeFileSync(paths.keyFile, key);
  writeFileSync(paths.caFile, ca);
  return paths;
}

/** Keeps each warning as one line of text, with its fields. */
export function warningLog(): { readonly logger: Logger; readonly warnings: string[] } {
  const warnings: string[] = [];
  const warn = (...parts: unknown[]): void => void warnings.push(JSON.stringify(parts));
  const ignore = (): void => undefined;
  return { logger: { debug: ignore, info: ignore, warn, error: warn, fatal: warn }, warnings };
}

/** Closed when the test ends. */
export async function openCertificates(
  nodeId: string,
  tls: Partial<TlsConfig>,
  options: Partial<Omit<CertificatesOptions, 'config'>> = {},
): Promise<Certificates> {
  const certificates = await Certificates.open({
    config: {
      nodeId,
      http: { host: '127.0.0.1', port: 1, advertise: 'https://127.0.0.1:1' },
      tls: { ...defaults.tls, http: 'required', peer: 'required', reloadIntervalMs: 10, ...tls },
    },
    clock: systemClock,
    logger: silentLogger,
    ...options,
  });
  onTestFinished(() => certificates.close());
  return certificates;
}
