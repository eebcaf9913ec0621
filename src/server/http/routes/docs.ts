/** The API reference: Swagger UI, which `src/console/api-viewer/` configures. */
import { sendHtml } from '../assets.ts';
import { maybeRefuseQuery } from './no-query.ts';
import { reading, type Route } from './route.ts';

/** Swagger UI needs neither inline code nor `eval`. Its style sheet embeds its icons. */
const allowed = ["script-src 'self'", "style-src 'self'", "connect-src 'self'", 'img-src data:'];

export const docsRoute: Route = {
  path: '/docs',
  access: 'public',
  operation: 'page',
  methods: reading,
  isStatic: true,
  serve: (_context, exchange) => {
    if (maybeRefuseQuery(exchange)) return;
    sendHtml(exchange, exchange.request.url?.includes('/docs/') ? 'docs-slash.html' : 'docs.html', allowed);
  },
};
