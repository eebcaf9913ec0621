/**
 * The query parameter `body_length`. Some clients follow a 307 with an empty or shortened body, because they have
 * already read its source, and a node would store that as the value. So a redirect names the length of the body, and
 * the node that receives the request refuses any other.
 */
import { failure, type Failure } from '../failure.ts';
import { percentDecode, splitTarget } from './target.ts';

export const bodyLengthParameter = 'body_length';

export const redirectAdvice =
  'Nothing was applied. Send the original request again with the header "Flotilla-Route: forward".';

export function parseBodyLength(sent: string | undefined): number | undefined | Failure {
  if (sent === undefined) return undefined;
  if (/^[0-9]{1,15}$/.test(sent)) return Number(sent);
  return failure('invalid_request', `${bodyLengthParameter} must be a whole number of bytes.`);
}

/** Safety: every node checks this before it routes the request, or a second redirect would name the wrong length. */
export function checkBodyLength(named: number | undefined, body: Buffer): Failure | undefined {
  if (named === undefined || named === body.length) return undefined;
  const fault = `The body has ${body.length} bytes, but had ${named} before a redirect (${bodyLengthParameter}).`;
  return failure('invalid_request', `${fault} ${redirectAdvice}`);
}

/** The raw path and query of `target`, with the parameter set to `bytes`, or without it if that is undefined. */
export function withBodyLength(target: string, bytes: number | undefined): string {
  const { path, query } = splitTarget(target);
  const pairs = query === '' ? [] : query.split('&').filter((pair) => !isBodyLength(pair));
  if (bytes !== undefined) pairs.push(`${bodyLengthParameter}=${bytes}`);
  return pairs.length === 0 ? path : `${path}?${pairs.join('&')}`;
}

function isBodyLength(pair: string): boolean {
  const [name = ''] = pair.split('=', 1);
  return percentDecode(name)?.toString() === bodyLengthParameter;
}
