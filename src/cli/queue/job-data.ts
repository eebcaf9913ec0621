/** Reads the JSON of `flotilla queue add`, and prints that of a stored job. Neither rounds a number. */
import { text } from 'node:stream/consumers';
import { errorMessage } from '../../base/errors.ts';
import { decodeStream } from '../../base/text-encoding.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';

const stringOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.e+-]*/gi;
const stringOrSpace = /("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g;

/** `source` is the JSON itself, or `-` for standard input. Workers would round a large number, so it is refused. */
export async function readJobData(source: string): Promise<unknown> {
  const { json, data } = await readJson(source);
  const rounded = firstRoundedNumber(json);
  if (rounded === undefined) return data;
  throw invalidArgument(
    `A number in the job's data would be read as ${Number(rounded)}. Write ${rounded} as a string to keep it exact.`,
  );
}

/** Stored data on one line, or undefined if it is not JSON. A program in another language may have written it. */
export function compactJson(stored = ''): string | undefined {
  try {
    const data: unknown = JSON.parse(stored);
    return firstRoundedNumber(stored) === undefined ? JSON.stringify(data) : stored.replaceAll(stringOrSpace, '$1');
  } catch {
    return undefined;
  }
}

async function readJson(source: string): Promise<{ json: string; data: unknown }> {
  try {
    const json = source === '-' ? await text(decodeStream(process.stdin)) : source;
    return { json, data: JSON.parse(json) };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_ENCODING_INVALID_ENCODED_DATA') {
      throw invalidArgument("The job's data is not UTF-8. Convert it, for example with iconv.");
    }
    throw invalidArgument(`The job's data must be JSON, as in '{"to":"ada"}'. ${errorMessage(error)}`);
  }
}

function firstRoundedNumber(json: string): string | undefined {
  return json.match(stringOrNumber)?.find((token) => !token.startsWith('"') && isRounded(token));
}

function isRounded(token: string): boolean {
  const number = Number(token);
  const digits = significantDigits(token);
  // Some programs print every float with 17 digits, so that 0.1 is 0.10000000000000001.
  const isLongFloat = !Number.isInteger(number) && digits === significantDigits(number.toPrecision(17));
  return !isLongFloat && digits !== significantDigits(String(number));
}

function significantDigits(number: string): string {
  const digits = number.replaceAll(/e.*|[-.]/gi, '');
  return /[1-9](?:\d*[1-9])?/.exec(digits)?.[0] ?? '';
}
