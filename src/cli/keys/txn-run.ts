/** `flotilla txn`. A transaction is the JSON body of `POST /v1/txn`. */
import { createReadStream } from 'node:fs';
import { getSystemErrorMap } from 'node:util';
import { putOptionNames } from '../../api/put-options.ts';
import { EncodingError } from '../../base/text-encoding.ts';
import type { Key, Transaction, TxnResult } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { isRecord } from '../../client/arguments/option-checker.ts';
import { bytesInJson, keyInJson } from './run.ts';
import { exitCodes, printLines, withStore, type ClientFlags } from '../session/session.ts';
import { escapeField } from '../terminal/escape.ts';
import { OversizedJson, readJsonText } from '../terminal/json-input.ts';

type Result = TxnResult['results'][number];

/** `source` is the JSON itself, a file, or `-` for standard input. */
export async function runTxn(source: string, flags: ClientFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const transaction = parseTransaction(source.trimStart().startsWith('{') ? source : await readText(source));
    const { succeeded, results } = await store.txn(transaction);
    const operations = (succeeded ? transaction.then : transaction.else) ?? [];
    const keyed = results.map((result, at) => [operations[at]?.key ?? '', result] as const);
    if (!succeeded) process.exitCode = exitCodes.conflict;
    await printLines(flags, { succeeded, results: keyed.map(resultInJson) }, [
      succeeded ? 'succeeded' : 'comparison failed',
      ...keyed.map(([key, result]) => `${result.type} ${escapeField(key)}${describe(result)}`),
    ]);
  });
}

async function readText(path: string): Promise<string> {
  if (path === '-' && process.stdin.isTTY) throw invalidArgument('Pass a transaction. See: flotilla txn --help');
  try {
    return await readJsonText(path === '-' ? process.stdin : createReadStream(path));
  } catch (error) {
    if (error instanceof OversizedJson)
      throw invalidArgument(`Cannot read the transaction: ${error.message}. Split it.`);
    const { errno = 0 } = error as NodeJS.ErrnoException;
    const reason = error instanceof EncodingError ? error.message : getSystemErrorMap().get(errno)?.[1];
    throw reason === undefined ? error : invalidArgument(`Cannot read the transaction from ${path}: ${reason}.`);
  }
}

/** Only converts what the client takes in another form. The client checks the rest. */
function parseTransaction(text: string): Transaction {
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch (error) {
    throw invalidArgument(`The transaction is not valid JSON: ${(error as Error).message}. See: flotilla txn --help`);
  }
  if (!isRecord(json)) throw invalidArgument('The transaction must be an object with compare, then and else.');
  // The client ignores some unknown properties. Here a misspelled "compare" would make the writes unconditional.
  const unknown = Object.keys(json).find((name) => !['compare', 'ranges', 'then', 'else'].includes(name));
  if (unknown !== undefined) throw invalidArgument(`Unknown field "${unknown}". Use compare, ranges, then and else.`);
  const { ranges = [] } = json;
  if (!Array.isArray(ranges) || ranges.some((mark) => typeof mark !== 'string')) {
    throw invalidArgument('ranges must be an array of marks, as printed by "flotilla scan --marks".');
  }
  const lists = Object.entries(json).map(([name, list]) => [name, Array.isArray(list) ? list.map(convert) : list]);
  return Object.fromEntries(lists) as Transaction;
}

const itemFields = ['op', 'key', 'value', 'ttl', 'contentType', ...putOptionNames, 'by', 'exists', 'etag', 'revision'];

function convert(item: unknown): unknown {
  if (!isRecord(item)) return item;
  const fields = Object.entries(item).map(([name, value]): [string, unknown] => {
    if (name === 'by' && typeof value === 'string' && /^[+-]?\d+$/.test(value)) return [name, BigInt(value)];
    if (name === 'by' && !Number.isSafeInteger(value)) {
      throw invalidArgument('by must be an integer. Write one beyond 2^53 as a string of digits.');
    }
    if (itemFields.includes(name)) return [name, value];
    const plain = /^(key|value)Base64$/.exec(name)?.[1];
    if (plain === undefined) throw invalidArgument(`Unknown field "${name}". Expected ${itemFields.join(', ')}.`);
    if (plain in item) throw invalidArgument(`Use either ${plain} or ${name}, not both.`);
    const bytes = Buffer.from(String(value), 'base64');
    if (bytes.toString('base64') !== value) throw invalidArgument(`${name} must be standard base64 with padding.`);
    return [plain, bytes];
  });
  return Object.fromEntries(fields);
}

function resultInJson([key, result]: readonly [Key, Result]): object {
  const head = { op: result.type, ...keyInJson(key) };
  if (result.type !== 'get') return { ...head, ...result, type: undefined };
  if (result.entry === undefined) return { ...head, found: false };
  const { value, revision, etag, contentType, expiresAt } = result.entry;
  return { ...head, found: true, ...bytesInJson('value', value), revision, etag, contentType, expiresAt };
}

function describe(result: Result): string {
  switch (result.type) {
    case 'get':
      return result.entry === undefined ? ': not found' : ` = ${escapeField(result.entry.value)}`;
    case 'put':
      return `: ${result.created ? 'created' : 'replaced'}, ETag ${result.etag}`;
    case 'delete':
      return result.deleted ? ': deleted' : ': not found';
    case 'increment':
      return ` = ${result.value}`;
    case 'touch':
      return result.expiresAt === undefined ? ': not found' : `: expires ${result.expiresAt.toISOString()}`;
  }
}
