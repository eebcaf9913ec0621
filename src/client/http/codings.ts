/** The client decodes no compression, so it asks proxies to apply none, and refuses a response that has one anyway. */
import type { IncomingHttpHeaders } from 'node:http';

/** Part of every request. Without it, a proxy may choose any coding (RFC 9110, section 12.5.3). */
export const identityHeaderText = '\r\nAccept-Encoding: identity';

/** Undefined if the body is as the node sent it. */
export function contentCodingOf({ 'content-encoding': coding }: IncomingHttpHeaders): string | undefined {
  return coding === undefined || /^(?:identity)?$/i.test(coding) ? undefined : coding;
}
