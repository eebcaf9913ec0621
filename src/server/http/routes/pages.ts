/** The node's own routes: the web pages, the OpenAPI document, the health checks and the metrics. */
import { openApiDocument } from '../../../api/openapi/document.ts';
import { jsonAsset, sendAsset, sendHtml } from '../assets.ts';
import { endpoint, route } from './endpoint.ts';
import type { Route } from './route.ts';

/** Browsers may append parameters of their own. */
const anyQuery = { query: 'ignored' } as const;

const consolePolicy = [
  // The page narrows this to its own script's hash (`pinScripts` in `config/build/assets.js`).
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  // The browser refuses to parse any string as markup, so keys and values stay text even if a component has a bug.
  "require-trusted-types-for 'script'",
];

/** Its source is in `src/console/`. */
const getConsole = endpoint(anyQuery, ({ exchange }) => sendHtml(exchange, 'console.html', consolePolicy));

/** Swagger UI needs neither inline code nor `eval`. Its style sheet embeds its icons. */
const docsPolicy = ["script-src 'self'", "style-src 'self'", "connect-src 'self'", 'img-src data:'];

/** The API reference: Swagger UI, which `src/console/api-viewer/` configures. */
const getDocs = endpoint({}, ({ exchange }) => {
  sendHtml(exchange, exchange.request.url?.includes('/docs/') ? 'docs-slash.html' : 'docs.html', docsPolicy);
});

const getAsset = endpoint(anyQuery, ({ exchange, variable }) => sendAsset(exchange, variable));

/** The document is half a megabyte, and a twenty-fifth of that compressed. */
const sendDocument = jsonAsset(openApiDocument);
const getDocument = endpoint({}, ({ exchange }) => sendDocument(exchange));

/** Needs no other node. */
const getMetrics = endpoint({}, async ({ metrics, exchange }) => {
  const { contentType, text } = await metrics.scrape();
  exchange.respond(200, ['Content-Type', contentType, 'Cache-Control', 'no-store'], text);
});

export const pageRoutes: readonly Route[] = [
  { ...route('/', 'public', 'page', { GET: getConsole }), isStatic: true },
  { ...route('/docs', 'public', 'page', { GET: getDocs }), isStatic: true },
  { ...route('/assets/', 'public', 'page', { GET: getAsset }), isStatic: true },
  route('/openapi.json', 'public', 'page', { GET: getDocument }),
  route('/metrics', 'monitor', 'metrics', { GET: getMetrics }),
];
