/** Reads token and CA files as editors, shells and secret stores write them. No error quotes their contents. */
import { createReadStream } from 'node:fs';
import { decodeText, EncodingError } from '../../base/text-encoding.ts';
import { redactTokens } from '../../api/tokens.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { certificatesIn } from '../../client/http/tls.ts';

/** Several times a system's whole CA bundle. */
const fileBytesMax = 4 * 1024 * 1024;

const reasons: Readonly<Record<string, string>> = {
  ENOENT: 'it does not exist',
  EACCES: 'permission denied',
  EISDIR: 'it is a directory',
};

/** `source` names the flag, variable or setting that gave the path. Throws a FlotillaError (`invalid_argument`). */
export async function readTokenFile(path: string, source: string): Promise<string> {
  const token = textOf(await readSmallFile(path, source), path, source).trim();
  if (token === '') throw unusable(path, source, 'it is empty');
  if (!/^[\x21-\x7e]+$/.test(token)) throw unusable(path, source, 'it must contain one token and nothing else');
  return token;
}

/** The certificates in a PEM or DER file, each as PEM. Throws like `readTokenFile`. */
export async function readCaFile(path: string, source: string): Promise<string[]> {
  const bytes = await readSmallFile(path, source);
  // A certificate in DER starts with a SEQUENCE of more than 127 bytes, and no text starts that way.
  const isDer = bytes[0] === 0x30 && (bytes[1] ?? 0) > 0x80;
  const certificates = certificatesIn(isDer ? bytes : textOf(bytes, path, source));
  if (certificates.length > 0) return certificates;
  throw unusable(path, source, "it is not a valid certificate file, such as the cluster's ca.pem");
}

/** Streams the file, because it may be a pipe or a device without a size. */
async function readSmallFile(path: string, source: string): Promise<Buffer> {
  let bytes: Buffer;
  try {
    bytes = Buffer.concat((await createReadStream(path, { end: fileBytesMax }).toArray()) as Buffer[]);
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    const isToken = redactTokens(path) !== path;
    throw unusable(path, source, isToken ? 'it takes a path, not the token itself' : (reasons[code] ?? code));
  }
  if (bytes.length > fileBytesMax) throw unusable(path, source, `it is larger than ${fileBytesMax} bytes`);
  return bytes;
}

function textOf(bytes: Buffer, path: string, source: string): string {
  try {
    return decodeText(bytes);
  } catch (error) {
    throw error instanceof EncodingError ? unusable(path, source, error.message) : error;
  }
}

function unusable(path: string, source: string, reason: string): Error {
  return invalidArgument(`Cannot use ${source} ${JSON.stringify(redactTokens(path))}: ${reason}.`);
}
