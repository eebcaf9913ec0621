/**
 * Content negotiation by the weights in `Accept` and `Accept-Encoding` (RFC 9110, section 12).
 * Express's `accepts` is not used, because it breaks a tie by the order of the header and lets a wildcard choose any type.
 */
import { parse } from 'content-type';

/**
 * Chooses the media type of a response. An alternative is chosen only if the client names it, with a weight above 0 and
 * no lower than that of `usual`. Among equals, the first alternative wins.
 */
export function chooseType(accept: string | undefined, usual: string, ...alternatives: readonly string[]): string {
  if (accept === undefined) return usual;
  const weights = weightsOf(accept);
  const weightOf = (type: string): number => weights.get(type) ?? 0;
  const best = Math.max(...alternatives.map(weightOf));
  const usualWeight = weights.get(usual) ?? weights.get(usual.replace(/\/.*/, '/*')) ?? weightOf('*/*');
  if (best === 0 || best < usualWeight) return usual;
  return alternatives.find((type) => weightOf(type) === best) ?? usual;
}

/** Whether the header names this media type or coding, with a weight above 0. */
export function isAccepted(header: string | undefined, name: string): boolean {
  return header !== undefined && (weightsOf(header).get(name) ?? 0) > 0;
}

/** By name in lower case. A missing or malformed weight counts as 1. */
function weightsOf(header: string): Map<string, number> {
  const weights = new Map<string, number>();
  for (let start = 0; start < header.length;) {
    const { type, parameters, index } = parse(header, { comma: true, start });
    const weight = Number.parseFloat(parameters['q'] ?? '');
    weights.set(type, weight >= 0 ? weight : 1);
    start = index + 1;
  }
  return weights;
}
