/** Converts `cors.origins` to the form that browsers send in `Origin`, so that a node can compare them as text. */
import type { ConfigDraft } from './draft.ts';

const path = 'cors.origins';
/** Besides HTTP, an app or a browser extension has a scheme of its own, as in `capacitor://localhost`. */
const schemeAndHost = /^[a-z][a-z0-9+.-]*:\/\/[^\s/\\?#@,]+\/?$/i;
/** No page sends an origin with one of these schemes. */
const schemeWithoutPages = /^(?:file|ftp|wss?):/i;

export function normalizeOrigins(draft: ConfigDraft): void {
  const given = draft.get(path);
  if (!Array.isArray(given) || !given.every((item) => typeof item === 'string')) return;
  const origins: string[] = [];
  for (const [index, item] of given.entries()) {
    const text = item.trim();
    // An empty flag clears the list, and a list may end with a comma.
    if (text === '') continue;
    const origin = parseOrigin(text);
    if (origin === undefined) draft.add({ path: `${path}[${index}]`, expected: expectation(text), found: text });
    else origins.push(origin);
  }
  if (given.length > 0) draft.set(path, origins, draft.sourceOf(path) ?? 'derived');
}

function parseOrigin(text: string): string | undefined {
  if (!schemeAndHost.test(text) || schemeWithoutPages.test(text) || !URL.canParse(text)) return undefined;
  const { protocol, host } = new URL(text);
  return host.includes('*') ? undefined : `${protocol}//${host.toLowerCase()}`;
}

function expectation(text: string): string {
  const example = 'like https://app.example.com or http://localhost:5173';
  if (text.includes('*')) return `each origin in full, ${example} (wildcards are not supported)`;
  if (/^(?:null$|file:)/i.test(text)) {
    return `the origin of a web server, ${example} (local files send "null", and any website can do the same)`;
  }
  if (!text.includes('://')) return `an origin with its scheme, ${example}`;
  return `an origin ${example} (only the scheme, host and port of the page, without a path)`;
}
