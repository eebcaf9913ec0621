/** The OpenAPI document describes every header that a response carries, apart from those of HTTP itself. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { openApiDocument } from '../../../src/api/openapi/document.ts';
import type { KvOutcome } from '../../../src/cluster/routing/requests.ts';
import type { CommandResult } from '../../../src/core/kv/types.ts';
import { refusal } from '../../../src/server/service/refusal.ts';
import { onePartition as partition, oneTerm, otherOrigin, type FakeNode } from './fake-node.ts';
import { send, type Call } from './http-client.ts';
import { operationCalls, startFiniteFront, type OperationCall } from './operation-calls.ts';

type Responses = Record<string, { readonly headers: object } | undefined>;
const { paths } = openApiDocument() as { paths: Record<string, Record<string, { readonly responses: Responses }>> };

/** Framing, caching and instructions for browsers and proxies, which no program reads. */
const generic =
  /^(?:date|connection|keep-alive|transfer-encoding|content-(?:type|length|security-policy)|cache-control|vary|referrer-policy|x-content-type-options|x-accel-buffering)$/;

const detail = 'A test.';
const done = (result: CommandResult): KvOutcome =>
  ({ type: 'done', origin: otherOrigin, result, logTime: 0, replayed: true }) as KvOutcome;
const failures = [
  { type: 'no_leader', partition, detail },
  { type: 'partition_stopped', partition, detail },
  { type: 'disk_full', partition, detail },
  { type: 'too_stale', partition, detail },
  { type: 'restoring', partition },
  { type: 'conflict', partition },
  { type: 'overloaded', partition, detail, retryAfterMs: 1 },
  { type: 'unknown', partition, detail },
  { type: 'in_progress', partition, detail },
  { type: 'shutting_down' },
  { type: 'not_leader', partition, hint: { nodeId: otherOrigin.nodeId, term: oneTerm }, http: 'http://127.0.0.1:1' },
] as KvOutcome[];
const writeFailures = [
  done({ type: 'key_reused' }),
  ...(['not_an_integer', 'integer_overflow', 'lease_not_found', 'touches_too_large'] as const).map((reason) =>
    done({ type: 'rejected', reason }),
  ),
];

/** These report the outcome of one request to the store. Others would retry it until their timeout. */
const direct = operationCalls.filter(({ template }) =>
  /^\/(?:v1\/(?:kv\/|kv64|txn|count)|set|get|put|delete)/.test(template),
);

/** Calls each operation on a new node, and returns the headers that its response has and its description lacks. */
async function undescribed(
  operations: readonly OperationCall[],
  prepare: (node: FakeNode) => void,
  vary = (call: Call): Call => call,
): Promise<string[]> {
  const front = await startFiniteFront(true);
  onTestFinished(() => front.close());
  prepare(front.node);
  const found: string[] = [];
  for (const { id, template, call } of operations) {
    const { status, headers } = await send(front.baseUrl, vary(call));
    const response = paths[template]?.[call.method.toLowerCase()]?.responses[status];
    if (response === undefined) continue;
    const described = Object.keys(response.headers).map((name) => name.toLowerCase());
    const missing = Object.keys(headers).filter((name) => !generic.test(name) && !described.includes(name));
    found.push(...missing.map((name) => `${id} ${status} ${name}`));
  }
  return found;
}

const withHeaders = (headers: Record<string, string>) => (call: Call) => ({ ...call, headers });

it.each<Record<string, string>>([
  { 'Flotilla-Leader-Of': '1', 'Flotilla-Leader-Hints': 'true', Accept: 'application/x-ndjson' },
  { 'If-Match': '"9-9"' },
  { 'If-None-Match': '*', Accept: 'text/html' },
])('of every operation, with %j', async (headers) => {
  const knowLeader = (node: FakeNode): void => void (node.leaderOf = () => otherOrigin.nodeId);
  expect(await undescribed([...operationCalls, ...operationCalls], knowLeader, withHeaders(headers))).toEqual([]);
});

it.each<Record<string, string>>([{}, { 'If-Match': '*' }])('of a stale read of no key, with %j', async (headers) => {
  const reads = direct.filter(({ id }) => id.startsWith('getKey'));
  const stale = (call: Call): Call => ({ ...call, path: `${call.path}?consistency=stale`, headers });
  expect(await undescribed(reads, () => undefined, stale)).toEqual([]);
});

it.each(failures)('after the outcome $type', async (outcome) => {
  const fail = (node: FakeNode): void => void vi.spyOn(node, 'execute').mockResolvedValue(outcome);
  expect(await undescribed(direct, fail, withHeaders({ 'Flotilla-Timeout-Ms': '50' }))).toEqual([]);
});

it.each(writeFailures)('after the result $result', async (outcome) => {
  const needsCounter = JSON.stringify(outcome).includes('integer');
  const writes = direct.filter(({ id, call }) => (needsCounter ? id === 'transaction' : call.method !== 'GET'));
  expect(await undescribed(writes, (node) => void vi.spyOn(node, 'execute').mockResolvedValue(outcome))).toEqual([]);
});

it.each(['refused', 'no_leader', 'unknown'] as const)('after an administrative call ends with %s', async (type) => {
  const administrative = operationCalls.filter(({ template }) => /^\/v1\/(?:cluster|backup)/.test(template));
  const fail = (node: FakeNode): void => {
    node.changeOutcome = () => ({ type, detail });
    node.answerNextTransfer(() => ({ type, partition, detail }));
    node.backups.refusal = refusal('backup_failed', detail);
  };
  expect(await undescribed(administrative, fail)).toEqual([]);
});
