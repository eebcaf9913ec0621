import { expect, it } from 'vitest';
import { defaults } from '../../../../src/config/config.ts';
import type { HttpContext } from '../../../../src/server/http/http-context.ts';
import type { Exchange } from '../../../../src/server/http/server/exchange.ts';
import { checkAdmission } from '../../../../src/server/http/server/request-checks.ts';

it.each([
  ['POST', '/v1/leases/keepalive', undefined],
  ['POST', '/v1/leases/1-2-3/keepalive', undefined],
  ['GET', '/readyz', undefined],
  ['POST', '/v1/leases', 'overloaded'],
])('a node that has room only for renewals answers %s %s with %s', (method, url, code) => {
  const requests = { overload: (_: unknown, isRenewal: boolean) => (isRenewal ? undefined : 'it is full') };
  const context = { config: defaults, scheduler: { requests } } as unknown as HttpContext;
  const exchange = { request: { method, url }, connection: { pendingRequests: 0 } } as Exchange;
  expect(checkAdmission(context, exchange, false)?.code).toBe(code);
});
