/** Starts Swagger UI on `/docs`. It runs in the browser; `config/build/assets.js` bundles it. */
import { onSignOutElsewhere } from '../session/sign-outs.ts';
import { canTry, deepLink, forViewer, type ViewedDocument } from './document.ts';

declare const SwaggerUIBundle: (options: object) => unknown;

interface SwaggerSystem {
  readonly layoutActions: { parseDeepLinkHash(fragment: string): void };
}

/** Swagger UI rewrites the fragment as it starts. */
const fragment = location.hash;
/** A proxy may serve the API under a path prefix. */
const base = location.origin + location.pathname.replace(/\/[^/]*\/?$/, '');
let viewed: ViewedDocument | undefined;
let wasAuthorized = false;

const plugin = {
  statePlugins: {
    auth: {
      wrapActions: {
        authorize: (authorize: (credentials: unknown) => unknown) => (credentials: unknown) => {
          wasAuthorized = true;
          return authorize(credentials);
        },
      },
    },
    spec: {
      wrapActions: {
        updateSpec: (update: (text: string) => unknown, system: SwaggerSystem) => (text: string) => {
          if (text === '') return update(text);
          viewed = forViewer(JSON.parse(text) as ViewedDocument);
          system.layoutActions.parseDeepLinkHash(deepLink(viewed, fragment));
          return update(JSON.stringify({ ...viewed, servers: [{ url: base }] }));
        },
      },
      wrapSelectors: {
        allowTryItOutFor: () => (_state: unknown, path: string, method: string) =>
          canTry(viewed?.paths[path]?.[method]),
      },
    },
  },
};

/** Swagger UI holds the token that it was given, and shows it with every response. Only a reload clears both. */
function forgetToken(): void {
  if (!wasAuthorized) return;
  document.body.replaceChildren();
  location.reload();
}
window.addEventListener('pageshow', ({ persisted }) => persisted && forgetToken());
onSignOutElsewhere(forgetToken);

if (matchMedia('(prefers-color-scheme: dark)').matches) document.documentElement.classList.add('dark-mode');

SwaggerUIBundle({
  url: `${base}/openapi.json`,
  dom_id: '#reference',
  plugins: [plugin],
  deepLinking: true,
  // The default sends the document's address to swagger.io.
  validatorUrl: null,
  displayRequestDuration: true,
  defaultModelsExpandDepth: 0,
  requestInterceptor(request: { readonly headers: Record<string, string> }) {
    // A page cannot follow a redirect to the leader, which is another origin.
    request.headers['Flotilla-Route'] ??= 'forward';
    return request;
  },
});
