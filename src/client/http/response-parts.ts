/** Decodes the headers and the body of a response. */
import type { IncomingHttpHeaders } from 'node:http';

/** Undefined if the body is not JSON. */
export function parseJson(body: Buffer): unknown {
  try {
    return JSON.parse(body.toString()) as unknown;
  } catch {
    return undefined;
  }
}

/** Returns undefined if the header is missing or not a non-negative integer. */
export function numberHeader(headers: IncomingHttpHeaders, name: string): number | undefined {
  const text = headers[name];
  return typeof text === 'string' && /^\d{1,16}$/.test(text) ? Number(text) : undefined;
}

export function dateHeader(headers: IncomingHttpHeaders, name: string): Date | undefined {
  const text = headers[name];
  return typeof text === 'string' ? new Date(text) : undefined;
}
