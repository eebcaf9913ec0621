/** Reads certificates and private keys from PEM files. No error quotes a file's content, which may be a key. */
import { createPrivateKey, X509Certificate, type KeyObject } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import { decodeText, EncodingError } from '../../base/text-encoding.ts';

export interface PemFile {
  /** The setting that names the file. */
  readonly setting: string;
  readonly path: string;
  readonly text: string;
}

/** A certificate, key or CA file cannot be used. The message names the file and says what to do. */
export class TlsFileError extends Error {
  override readonly name = 'TlsFileError';

  constructor({ setting, path }: Omit<PemFile, 'text'>, problem: string) {
    super(`${setting} ${path}: ${problem}`);
  }
}

/** Several times the size of an operating system's CA bundle. */
const fileBytesMax = 1024 * 1024;

const readProblems: Readonly<Record<string, string>> = {
  ENOENT: 'the file does not exist',
  EACCES: 'permission denied. Make the file readable by the user that runs the node',
};

/** Resolves symbolic links on each call, which is how Kubernetes replaces a mounted secret. */
export async function readPemFile(setting: string, path: string): Promise<PemFile> {
  const refuse = (problem: string): never => {
    throw new TlsFileError({ setting, path }, problem);
  };
  const failed = ({ code = 'unknown error' }: NodeJS.ErrnoException): never =>
    refuse(readProblems[code] ?? `cannot read the file (${code})`);
  const stats = await stat(path).catch(failed);
  if (!stats.isFile()) refuse('expected a regular file');
  if (stats.size > fileBytesMax) refuse(`expected a PEM file of at most ${fileBytesMax} bytes`);
  const bytes = await readFile(path).catch(failed);
  try {
    return { setting, path, text: decodeText(bytes) };
  } catch (error) {
    if (!(error instanceof EncodingError)) throw error;
    return refuse('expected PEM text in UTF-8, or in UTF-16 with a byte order mark. Convert the file');
  }
}

/** Returns at least one certificate. Other blocks are skipped, so one file may hold both the chain and its key. */
export function parseCertificates(file: PemFile): X509Certificate[] {
  const blocks = blocksOf(file).filter(({ label }) => /^(X509 |TRUSTED )?CERTIFICATE$/.test(label));
  if (blocks.length === 0) {
    throw new TlsFileError(file, 'found no certificate. Expected PEM text with a BEGIN CERTIFICATE line');
  }
  return blocks.map(({ body }, index) => {
    try {
      return new X509Certificate(Buffer.from(body, 'base64'));
    } catch {
      throw new TlsFileError(file, `certificate ${index + 1} is corrupt. Copy or issue it again`);
    }
  });
}

/** Accepts PKCS #8, PKCS #1 and SEC 1. */
export function parsePrivateKey(file: PemFile): KeyObject {
  const block = blocksOf(file).find(({ label }) => label.endsWith('PRIVATE KEY'));
  if (block === undefined) throw new TlsFileError(file, 'found no private key. Expected a key in PEM format');
  if (block.label.startsWith('ENCRYPTED') || block.body.includes('Proc-Type:')) {
    throw new TlsFileError(file, 'the key has a passphrase. Remove it with: openssl pkey -in OLD -out NEW');
  }
  try {
    return createPrivateKey(toPem(block.label, Buffer.from(block.body, 'base64')));
  } catch {
    throw new TlsFileError(file, 'the key is corrupt, or is not in PKCS #8, PKCS #1 or SEC 1 format');
  }
}

export function toPem(label: string, der: Buffer): string {
  return `-----BEGIN ${label}-----\n${der.toString('base64').replaceAll(/.{1,64}/g, '$&\n')}-----END ${label}-----\n`;
}

/** Ignores line endings, indentation and the text between blocks. */
function blocksOf(file: PemFile): { readonly label: string; readonly body: string }[] {
  const [, ...starts] = file.text.split('-----BEGIN ');
  return starts.map((text) => {
    const label = /^([A-Z0-9 ]{1,40})-----/.exec(text)?.[1];
    const end = label === undefined ? -1 : text.indexOf(`-----END ${label}-----`);
    // Skipping the block would silently drop an intermediate or a CA from a file that is still being written.
    if (label === undefined || end < 0)
      throw new TlsFileError(file, 'the file is incomplete: a PEM block has no END line');
    return { label, body: text.slice(label.length + '-----'.length, end) };
  });
}
