/**
 * Run by `test/process/client/tools.long.test.ts` in a project that has the tools. Prints the result of one scenario as
 * JSON.
 */
import { subscribe } from 'node:diagnostics_channel';

const { dist, tool, scenario, url, unrelated, directory, options = {} } = JSON.parse(process.argv[2]);
const { connect } = await import(`${dist}client/connect.js`);
const timeoutMs = 30_000;
const nodeHeaders = { 'Flotilla-Node': 'n1', 'Flotilla-Cluster': 'a'.repeat(32), ETag: '"1-7"' };

/** Makes every GET request to `origin` return `body`. */
async function mock(origin, body) {
  if (tool === 'nock') {
    const { default: nock } = await import('nock');
    return void nock(origin).persist().get(/.*/).reply(200, body, nodeHeaders);
  }
  const [{ http, HttpResponse }, { setupServer }] = await Promise.all([import('msw'), import('msw/node')]);
  const handler = http.get(`${origin}/*`, () => HttpResponse.text(body, { headers: nodeHeaders }));
  setupServer(handler).listen({ onUnhandledFrame: 'bypass' });
}

async function use(store) {
  const from = await store.watchCursor({ key: 'k' });
  await store.set('k', 'real');
  const concurrent = await Promise.all(Array.from({ length: 100 }, (_, n) => store.set(`n/${n}`, 'v')));
  const { value: event } = await store.watch({ key: 'k', from }).next();
  return {
    unrelated: await (await globalThis.fetch(`${unrelated}/page`)).text(),
    read: (await store.get('k')).text(),
    concurrent: concurrent.length,
    watched: event.text(),
  };
}

const scenarios = {
  async real() {
    await mock(unrelated, 'mocked');
    return use(connect(url, { timeoutMs, ...options }));
  },

  async embedded() {
    await mock(unrelated, 'mocked');
    const { open } = await import(`${dist}embedded/open.js`);
    const host = await open(directory, { shared: true, timeoutMs });
    const guest = await open(directory, { shared: true, timeoutMs });
    return [await use(host), await use(guest)];
  },

  async refused() {
    await mock(unrelated, 'mocked');
    return connect(url, { timeoutMs, ...options })
      .get('k')
      .catch((error) => error.message);
  },

  async stubbed() {
    await mock(url, 'stubbed');
    const store = connect(url, { timeoutMs, failFast: true });
    await store.get('first');
    return (await store.get('second')).text();
  },

  async traced() {
    const { context, propagation } = await import('@opentelemetry/api');
    const { HttpInstrumentation } = await import('@opentelemetry/instrumentation-http');
    const { NodeTracerProvider } = await import('@opentelemetry/sdk-trace-node');
    const provider = new NodeTracerProvider();
    provider.register();
    new HttpInstrumentation().enable();
    subscribe('flotilla:call:start', ({ headers }) => propagation.inject(context.active(), headers));

    const store = connect(url, { timeoutMs });
    const write = (key) =>
      provider.getTracer('test').startActiveSpan(key, async (span) => {
        await store.set(key, 'v');
        const { traceId, spanId } = span.spanContext();
        return [`/v1/kv/${key}`, `00-${traceId}-${spanId}-01`];
      });
    return Object.fromEntries(await Promise.all(['a', 'b', 'c'].map(write)));
  },
};

console.log(JSON.stringify(await scenarios[scenario]()));
process.exit(0);
