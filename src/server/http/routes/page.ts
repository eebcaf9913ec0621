/** The console at `/`. Its source is in `src/console/`. */
import { sendHtml } from '../assets.ts';
import { reading, type Route } from './route.ts';

const allowed = [
  // The page narrows this to its own script's hash (`pinScripts` in `config/assets.js`).
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  // The browser refuses to parse any string as markup, so keys and values stay text even if a component has a bug.
  "require-trusted-types-for 'script'",
];

export const pageRoutes: readonly Route[] = [
  {
    path: '/',
    access: 'public',
    operation: 'page',
    methods: reading,
    isStatic: true,
    serve: (_context, exchange) => sendHtml(exchange, 'console.html', allowed),
  },
];
