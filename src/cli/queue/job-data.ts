/** Reads the JSON of `flotilla queue add`, and prints that of a stored job. Neither rounds a number. */
import { errorMessage } from '../../base/errors.ts';
import { EncodingError } from '../../base/text-encoding.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { OversizedJson, readJsonText } from '../terminal/json-input.ts';

/** The largest value that a cluster can be configured for. */
const jobMebibytesMax = 64;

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
    const json = source === '-' ? await readInput() : source;
    return { json, data: JSON.parse(json) };
  } catch (error) {
    if (error instanceof OversizedJson) {
      throw invalidArgument(`Cannot read the job's data: ${error.message}. Store it elsewhere, and pass its name.`);
    }
    if (error instanceof EncodingError) throw invalidArgument(`Cannot read the job's data: ${error.message}.`);
    throw invalidArgument(`The job's data must be JSON, as in '{"to":"ada"}'. ${errorMessage(error)}`);
  }
}

/** Safety: adding a job copies its text several times, and one character beyond Latin-1 doubles the size of each copy. */
async function readInput(): Promise<string> {
  const json = await readJsonText(process.stdin);
  const mebibytesMax = /[\u0100-\uffff]/.test(json) ? jobMebibytesMax / 2 : jobMebibytesMax;
  if (json.length > mebibytesMax * 1024 * 1024) throw new OversizedJson(`is larger than ${mebibytesMax} MiB`);
  return json;
}

function firstRoundedNumber(json: string): string | undefined {
  for (const [token] of json.matchAll(stringOrNumber)) if (!token.startsWith('"') && isRounded(token)) return token;
  return undefined;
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
