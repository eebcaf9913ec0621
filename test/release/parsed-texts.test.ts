/**
 * The clients and nodes of the newest release parse a few messages, so their wording is part of the interface. Each
 * pattern here is copied from that release. So are the fields that it reads in place of a message.
 */
import { expect, onTestFinished, test } from 'vitest';
import { Quotas } from '../../src/cluster/scheduler/quotas.ts';
import { RpcServer } from '../../src/network/rpc/server.ts';
import { congestionReasons, remoteFailureKind } from '../../src/core/ports/failure-reasons.ts';
import type { NodeId } from '../../src/core/ports/ids.ts';
import { expectProblem } from '../server/http/expect-response.ts';
import { onePartition } from '../server/http/fake-node.ts';
import { send } from '../server/http/http-client.ts';
import { startFront } from '../server/http/start-front.ts';

async function front() {
  const started = await startFront();
  onTestFinished(() => started.close());
  return started;
}

test.each(['start', 'end'])('a client finds the limit for a bound that is too long: %s', async (name) => {
  const { baseUrl } = await front();
  for (const path of ['/v1/kv', '/v1/count']) {
    const body = expectProblem(await send(baseUrl, { path: `${path}?${name}=${'k'.repeat(1025)}` }), 'invalid_key');
    expect(body.keyBytesMax).toBe(1024);
  }
});

test('a client finds the largest page that a node allows', async () => {
  const { baseUrl } = await front();
  const body = expectProblem(await send(baseUrl, { path: '/v1/kv?limit=10001' }), 'invalid_request');
  expect(/^limit must be a whole number from 1 to ([1-9]\d*)/.exec(body.detail)?.[1]).toBe('10000');
});

test('a client finds the longest timeout that a node allows', async () => {
  const { baseUrl } = await front();
  const response = await send(baseUrl, { path: '/v1/kv/k', headers: { 'Flotilla-Timeout-Ms': '60001' } });
  const { detail } = expectProblem(response, 'invalid_request');
  expect(/Flotilla-Timeout-Ms must be a whole number from 1 to ([1-9]\d*)/.exec(detail)?.[1]).toBe('60000');
});

test.each([
  ['unknown', 0],
  ['unknown', 500],
  ['no_leader', 0],
  ['no_leader', 500],
] as const)('a client counts the keys of a prefix delete that ends with %s after %d', async (type, deleted) => {
  const { baseUrl, node } = await front();
  const ops = Array.from({ length: 600 }, (_, index) => ({ op: 'put', key: `p/${index}`, value: '' }));
  const headers = { 'Content-Type': 'application/json' };
  await send(baseUrl, { method: 'POST', path: '/v1/batch', headers, body: JSON.stringify({ ops }) });
  const execute = node.execute.bind(node);
  let writesLeft = deleted / 500;
  node.execute = async (request, options) =>
    request.type === 'write' && writesLeft-- <= 0
      ? { type, partition: onePartition, detail: 'Failed.' }
      : execute(request, options);

  const response = await send(baseUrl, { method: 'DELETE', path: '/v1/kv?prefix=p/&confirm=p/' });
  const body = expectProblem(response, type === 'no_leader' && deleted === 0 ? 'no_leader' : 'outcome_unknown');
  expect(body.deleted).toBe(deleted);
});

test('a peer recognizes congestion', () => {
  expect(congestionReasons).toMatchObject({
    requests: 'too many requests from this peer are in flight',
    responses: 'too many responses are queued for this peer',
  });
});

test('a peer recognizes a call that this node does not know', async () => {
  const refused = new RpcServer().onRequest('n2' as NodeId, 'later.call', null, 'main');
  const reason = await refused.catch((error: unknown) => (error as Error).message);
  expect(reason).toMatch(/^unknown request kind/);
});

test('a peer recognizes a quota refusal', () => {
  expect(new Quotas(() => true).refuse('leases', 'any detail')).toMatch(/^Token quota reached: /);
});

test.each([
  ['too many requests from this peer are in flight', 'congested'],
  ['too many responses are queued for this peer', 'congested'],
  ['too many open files', undefined],
])('the failure "%s" of a released peer is of kind %s', (reason, kind) => {
  expect(remoteFailureKind(reason)).toBe(kind);
});
