/**
 * The static files of the web pages. The build writes them to `dist/assets/`, compressed with gzip
 * (`config/build/assets.js`). A node reads a file on its first request, and then caches it.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { extname } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { failure } from './failure.ts';
import { isAccepted } from './parse/accept.ts';
import type { Exchange } from './server/exchange.ts';

/** This module runs from `dist/bundle/` or `dist/server/http/`, and in tests from `src/server/http/`. */
const isBundled = !/\/server\/http\/assets\.[jt]s$/.test(import.meta.url);
const directory = new URL(isBundled ? '../assets/' : '../../../dist/assets/', import.meta.url);

/** Has no HTML: a page is served only by its own route, with its own policy. */
const contentTypes: Readonly<Record<string, string>> = {
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.txt': 'text/plain; charset=utf-8',
};

interface Asset {
  readonly etag: string;
  readonly compressed: Buffer;
  /** Made for the first client that does not accept gzip. */
  plain?: Buffer;
}

let files: ReadonlySet<string> | undefined;
const loaded = new Map<string, Asset>();

/** Responds with a script, style sheet or image. `name` may be a client's input. */
export function sendAsset(exchange: Exchange, name: string): void {
  const contentType = contentTypes[extname(name)];
  respond(exchange, contentType === undefined ? undefined : load(name), contentType ?? '', []);
}

/** Responds with an HTML file. `allowed` holds the content security policy's directives; all else is forbidden. */
export function sendHtml(exchange: Exchange, name: string, allowed: readonly string[]): void {
  const policy = ["default-src 'none'", ...allowed, "base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'"];
  const headers = ['Content-Security-Policy', policy.join('; '), 'Referrer-Policy', 'no-referrer'];
  respond(exchange, load(name), 'text/html; charset=utf-8', headers);
}

/** Returns a handler that serves a constant JSON document like a file. `make` runs at the first request. */
export function jsonAsset(make: () => object): (exchange: Exchange) => void {
  let asset: Asset | undefined;
  return (exchange) => {
    asset ??= assetOf(gzipSync(`${JSON.stringify(make())}\n`));
    respond(exchange, asset, 'application/json', []);
  };
}

function respond(exchange: Exchange, asset: Asset | undefined, contentType: string, headers: string[]): void {
  if (asset === undefined) return exchange.problem(failure('not_found', 'This build has no such file.'));
  const { 'accept-encoding': encodings, 'if-none-match': cached = '' } = exchange.request.headers;
  // Names stay the same across builds, so browsers revalidate. That costs a 304, and never shows an outdated page.
  headers.push('ETag', `W/${asset.etag}`, 'Cache-Control', 'no-cache', 'Vary', 'Accept-Encoding');
  if (cached.includes(asset.etag)) return exchange.notModified(headers);
  headers.push('Content-Type', contentType, 'X-Content-Type-Options', 'nosniff');
  if (isAccepted(encodings, 'gzip')) exchange.respond(200, [...headers, 'Content-Encoding', 'gzip'], asset.compressed);
  else exchange.respond(200, headers, (asset.plain ??= gunzipSync(asset.compressed)));
}

function load(name: string): Asset | undefined {
  // Safety: only a name from the directory's listing becomes a path.
  files ??= new Set(readdirSync(directory));
  if (!loaded.has(name) && files.has(`${name}.gz`)) {
    loaded.set(name, assetOf(readFileSync(new URL(`${name}.gz`, directory))));
  }
  return loaded.get(name);
}

function assetOf(compressed: Buffer): Asset {
  return { compressed, etag: `"${createHash('sha256').update(compressed).digest('base64url').slice(0, 22)}"` };
}
