/**
 * The size limit of the request line and headers: `limits.headerBytesMax`, plus room for watch cursors. A split makes
 * cursors longer, but the limit of Node's parser is fixed when it takes a connection. So the parser gets room for later
 * splits, and each request is checked here against the current partition count.
 */
import { failure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { cursorAllowanceBytes } from '../watch-resume.ts';
import type { RequestHead } from './carrier.ts';

/** Room for the largest partition count would let every connection buffer over 200 KiB of headers. */
const splitsPerConnectionMax = 256;

export const headersTooLarge = {
  code: 'headers_too_large',
  detail: 'The request line and headers exceed the size limit.',
} as const;

export function parserHeaderBytesMax({ config, kv }: HttpContext): number {
  return config.limits.headerBytesMax + cursorAllowanceBytes(kv.partitionCount() + splitsPerConnectionMax);
}

/** Whether a parser with this limit may refuse a request that is valid by now. */
export function isOutgrown({ config, kv }: HttpContext, parserBytesMax: number): boolean {
  return parserBytesMax < config.limits.headerBytesMax + cursorAllowanceBytes(kv.partitionCount());
}

export function checkHeaderSize(
  { config, kv }: HttpContext,
  { url = '', rawHeaders }: RequestHead,
): Failure | undefined {
  // The fast path's parser takes no request above `limits.headerBytesMax`.
  if (rawHeaders === undefined) return undefined;
  // Like Node's parser, this counts the target, names and values, without their separators.
  const bytes = rawHeaders.reduce((sum, text) => sum + text.length, url.length);
  const excess = bytes - config.limits.headerBytesMax;
  // Counting the partitions takes time, so a request of ordinary size skips it.
  if (excess <= 0 || excess <= cursorAllowanceBytes(kv.partitionCount())) return undefined;
  return failure(headersTooLarge.code, headersTooLarge.detail);
}
