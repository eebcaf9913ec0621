/** The table that compares forwarding with redirects. */
import { capitalized, ratio, table } from './format.js';

export function routing({ results }) {
  const rows = results.map(({ operation, connections, callers, ratio: relative, medians: { forward, redirect } }) => [
    capitalized(operation),
    connections === 'kept' ? 'Yes' : 'No',
    String(callers),
    forward.perSecond,
    redirect.perSecond,
    ratio(relative),
  ]);
  return table(['Request', 'Keep-alive', 'Callers', 'Forwarded/s', 'Redirected/s', 'Ratio'], rows, 2);
}
