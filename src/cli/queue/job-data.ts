/** Reads the JSON of `flotilla queue add`. */
import { text } from 'node:stream/consumers';
import { errorMessage } from '../../base/errors.ts';
import { decodeStream } from '../../base/text-encoding.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';

export interface JobData {
  readonly data: unknown;
  /** The first number, as it was typed, that has more digits than JavaScript keeps. */
  readonly rounded: string | undefined;
}

const stringOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.e+-]*/gi;

/** `source` is the JSON itself, or `-` for standard input. */
export async function readJobData(source: string): Promise<JobData> {
  try {
    const json = source === '-' ? await text(decodeStream(process.stdin)) : source;
    const data: unknown = JSON.parse(json);
    return { data, rounded: json.match(stringOrNumber)?.find(isRoundedNumber) };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_ENCODING_INVALID_ENCODED_DATA') {
      throw invalidArgument("The job's data is not UTF-8. Convert it, for example with iconv.");
    }
    throw invalidArgument(`The job's data must be JSON, as in '{"to":"ada"}'. ${errorMessage(error)}`);
  }
}

function isRoundedNumber(token: string): boolean {
  return !token.startsWith('"') && significantDigits(token) !== significantDigits(String(Number(token)));
}

function significantDigits(number: string): string {
  const digits = number.replaceAll(/e.*|[-.]/gi, '');
  return /[1-9](?:\d*[1-9])?/.exec(digits)?.[0] ?? '';
}
