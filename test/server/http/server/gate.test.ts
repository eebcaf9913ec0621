import { expect, it } from 'vitest';
import type { Config } from '../../../../src/config/config.ts';
import type { Exchange } from '../../../../src/server/http/server/exchange.ts';
import { checkAdmission } from '../../../../src/server/http/server/gate.ts';
import { refusal } from '../../../../src/server/service/refusal.ts';

it.each([
  ['/v1/leases/keepalive', 20, undefined],
  ['/v1/leases/1-2-3/keepalive', 20, undefined],
  ['/v1/leases/keepalive', 21, 'overloaded'],
  ['/v1/leases', 11, 'overloaded'],
])('an overloaded node answers POST %s, with %i requests in flight, with %s', (url, requests, code) => {
  const limits = { requestsMax: 10, pipelinedRequestsMax: 128 } as Config['limits'];
  const exchange = { request: { method: 'POST', url }, connection: { pendingRequests: 0 } } as Exchange;
  const load = { draining: false, overload: refusal('overloaded', 'Busy.'), requests };
  expect(checkAdmission(limits, exchange, load)?.code).toBe(code);
});
