/** Decides whether the input of `flotilla import` is a tree, and reads it if so. A dump or an archive always wins. */
import { readdir } from 'node:fs/promises';
import { basename, resolve } from 'node:path';
import { isClusterFolder } from '../../../archive/names.ts';
import { decodeStream, decodeText, EncodingError } from '../../../base/text-encoding.ts';
import { DumpParser } from '../../../libraries/import-export/dump-parser.ts';
import { InputError, isUnknownFormat } from '../../../libraries/import-export/input-error.ts';
import type { InputFile } from '../../../libraries/import-export/input-file.ts';
import { readDump } from '../../../libraries/import-export/read-dump.ts';
import { flatten, type DocumentValue } from './document.ts';
import { resemblesDump, textResemblesDump } from './dump-likeness.ts';
import { tooLarge, type DocumentFormat, type Tree } from './tree.ts';

export type Detected =
  | { readonly type: 'tree'; readonly tree: Tree }
  /** `advice` is for the case that the dump is refused: how to deploy the input instead. */
  | { readonly type: 'dump'; readonly advice?: string };

/** A parser takes many times the size of its text, and that of YAML several hundred times. */
const mebibytesMax: Readonly<Record<DocumentFormat, number>> = { json: 16, yaml: 4, env: 16 };

const formatAdvice = 'If it is YAML or .env, pass --format yaml or --format env.';

/** Whether a directory has the folder of a cluster, or is one. Its files may still be missing or corrupt. */
export async function holdsArchive(directory: string): Promise<boolean> {
  if (isClusterFolder(basename(resolve(directory)))) return true;
  const entries = await readdir(directory, { withFileTypes: true }).catch(() => []);
  return entries.some((entry) => !entry.isFile() && isClusterFolder(entry.name));
}

export interface DetectOptions {
  /** The format that the user has named. */
  readonly given: DocumentFormat | undefined;
  /** The options are those of a deployment, so an unknown format is explained in its terms. */
  readonly mayDeploy: boolean;
}

/** Throws an `InputError`. */
export async function detect(file: InputFile, path: string, { given, mayDeploy }: DetectOptions): Promise<Detected> {
  if (given !== undefined) return { type: 'tree', tree: flatten(await parse(await textOf(file, given), given), given) };
  const problem = await problemAsDump(file);
  if (problem === undefined) return { type: 'dump' };
  const start = await startOf(file);
  const format = formatOfName(path) ?? (start.startsWith('{') ? 'json' : undefined);
  if (mayDeploy && start !== '' && isUnknownFormat(problem)) {
    if (format === undefined) throw notDeployable('Its format is unknown', `${formatAdvice} Otherwise convert it.`);
    if (format === 'json' && start.startsWith('[')) {
      throw notDeployable('It holds an array, which has no name', 'Give it a name, or store it with "flotilla put".');
    }
  }
  // The reader of dumps explains what is wrong with compressed or empty input, and with an array, which Consul writes.
  if (format !== 'yaml' && format !== 'env' && /^(?:$|\[)/.test(start)) return { type: 'dump' };
  // Almost any text is valid YAML, even the error message of a command earlier in the pipeline.
  if (format === undefined) return { type: 'dump', advice: formatAdvice };
  const dump = { type: 'dump', advice: `If it holds settings and is no export, pass --format ${format}.` } as const;
  try {
    const root = await parse(await textOf(file, format), format);
    return resemblesDump(root) ? dump : { type: 'tree', tree: flatten(root, format) };
  } catch (error) {
    if (error instanceof InputError && textResemblesDump(start)) return { type: 'dump' };
    throw error;
  }
}

function notDeployable(finding: string, remedy: string): InputError {
  return new InputError(
    `${finding}. Import takes a JSON object, YAML, a .env file, a directory or an export. ${remedy}`,
  );
}

/** Undefined if the first record is valid, or the input is a whole dump without records. */
async function problemAsDump(file: InputFile): Promise<InputError | undefined> {
  try {
    for await (const records of readDump(() => file.read(), new DumpParser({}))) {
      for (const record of records) return record instanceof InputError ? record : undefined;
    }
    return undefined;
  } catch (error) {
    if (error instanceof InputError) return error;
    throw error;
  }
}

function formatOfName(path: string): DocumentFormat | undefined {
  const name = basename(path).toLowerCase();
  if (/\.jsonc?$/.test(name)) return 'json';
  if (/\.ya?ml$/.test(name)) return 'yaml';
  return /\.env(?:\.|$)/.test(name) ? 'env' : undefined;
}

/** The first chunk of the text, without leading whitespace. Empty if it cannot be decoded. */
async function startOf(file: InputFile): Promise<string> {
  try {
    for await (const text of decodeStream(file.read())) if (text !== '') return text.trimStart();
  } catch (error) {
    if (!(error instanceof EncodingError)) throw error;
  }
  return '';
}

async function textOf(file: InputFile, format: DocumentFormat): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of file.read()) {
    bytes += chunk.length;
    if (bytes > mebibytesMax[format] * 1024 * 1024) throw tooLarge(`${mebibytesMax[format]} MiB`);
    chunks.push(chunk);
  }
  let text: string;
  try {
    text = decodeText(Buffer.concat(chunks));
  } catch (error) {
    throw error instanceof EncodingError ? new InputError(`Cannot read it: ${error.message}.`) : error;
  }
  if (text.trim() === '') throw new InputError('The input is empty. Check the command that wrote it.');
  // A checkout on Windows must give the same values.
  return text.replaceAll(/\r\n?/g, '\n');
}

/** Each parser is loaded only for its own format. */
async function parse(text: string, format: DocumentFormat): Promise<DocumentValue> {
  if (format === 'json') return (await import('./json-document.ts')).parseJsonDocument(text);
  if (format === 'yaml') return (await import('./yaml-document.ts')).parseYamlDocument(text);
  return (await import('./env-document.ts')).parseEnvDocument(text);
}
