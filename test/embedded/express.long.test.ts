/** The stores for Express on an embedded store. It also checks their types against those of the middleware. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import { expect, it, onTestFinished } from 'vitest';
import { FlotillaRateLimitStore } from '../../src/libraries/adapters/express-rate-limit.ts';
import { FlotillaSessionStore } from '../../src/libraries/adapters/express-session.ts';
import { open } from '../../src/embedded/open.ts';

it('keeps a session and limits its requests', async () => {
  const store = await open(undefined, { temporary: true, timeoutMs: 30_000 });
  onTestFinished(() => store.close());
  const app = express();
  app.use(rateLimit({ store: new FlotillaRateLimitStore(store), windowMs: 3_600_000, limit: 2 }));
  app.use(session({ store: new FlotillaSessionStore(store), secret: 'test', resave: false, saveUninitialized: true }));
  app.get('/', (request, response) => void response.send(request.sessionID));
  const server = app.listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

  const first = await fetch(url);
  const id = await first.text();
  const headers = { cookie: first.headers.get('set-cookie')! };
  expect(await (await fetch(url, { headers })).text()).toBe(id);
  expect((await fetch(url, { headers })).status).toBe(429);
});
