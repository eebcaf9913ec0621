/** Helpers for tests of the JSON routes. */
import { onTestFinished } from 'vitest';
import type { LimitsConfig } from '../../../src/config/config.ts';
import type { JsonOperationResult } from '../../../src/server/http/parse/json-operations.ts';
import { send, type Answer, type Call } from './http-client.ts';
import { startFront } from './start-front.ts';

export const put = (key: string, value = 'x', more = {}) => ({ op: 'put', key, value, ...more });
export const get = (key: string) => ({ op: 'get', key });
export const del = (key: string) => ({ op: 'delete', key });

export function resultsOf(answer: Answer): JsonOperationResult[] {
  return (JSON.parse(answer.body.toString()) as { results: JsonOperationResult[] }).results;
}

/** Starts a server that is closed when the current test ends. */
export async function startServer(limits: Partial<LimitsConfig> = {}) {
  const front = await startFront({ limits });
  onTestFinished(() => front.close());
  const request = (call: Call) => send(front.baseUrl, call);
  const post = (path: string, body: string | object, headers: Call['headers'] = {}) =>
    request({
      method: 'POST',
      path,
      headers: { 'Content-Type': 'application/json', ...headers },
      body: typeof body === 'string' ? body : JSON.stringify(body),
    });
  const batch = async (ops: object[], headers?: Call['headers']) =>
    resultsOf(await post('/v1/batch', { ops }, headers));
  return { baseUrl: front.baseUrl, node: front.node, request, post, batch };
}
