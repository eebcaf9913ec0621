/** A node that asks to join: which failures it retries, and the command that it prints if it knows no member. */
import { execFileSync } from 'node:child_process';
import { afterEach, expect, test } from 'vitest';
import { askToJoin } from '../../src/cli/cluster/join.ts';
import { defaults } from '../../src/config/config.ts';
import { ok, refusal, startStub, type Script, type StubNode } from '../client/support/stub-node.ts';
import { expectJson } from '../server/http/expect-response.ts';
import { send } from '../server/http/http-client.ts';
import { startFront } from '../server/http/start-front.ts';
import { skipWithout } from '../system.ts';

let member: StubNode | undefined;
afterEach(() => member?.close());

const config = {
  ...defaults,
  nodeId: 'n4',
  http: { host: '127.0.0.1', port: 7004, advertise: 'http://127.0.0.1:7004' },
  peer: { host: '127.0.0.1', port: 7104, advertise: '127.0.0.1:7104' },
};
const accepted = {
  ...ok({ plan: { moves: [], replicas: 0, bytes: 0, fraction: 0, ideal: 0, risks: [] } }),
  status: 202,
};

async function join(script: Script): Promise<string[]> {
  member = await startStub(script);
  const said: string[] = [];
  await askToJoin({ config, addresses: [member.url], onWaiting: (reason) => said.push(reason) });
  return said;
}

test('a node that the cluster could not reach retries, and reports that once', async () => {
  const notReached = refusal('change_refused', {}, { retryable: true });
  const said = await join((_request, count) => (count <= 2 ? notReached : accepted));
  expect(said).toEqual(['waiting to join: The stub says change_refused.']);
  expect(member?.requests).toHaveLength(3);
});

test('a node reports the risks of its join', async () => {
  const risks = ['the cluster splits into 16 partitions in 10 minutes'];
  const plan = { moves: [], replicas: 0, bytes: 0, fraction: 0, ideal: 0, risks };
  member = await startStub(() => ({ ...ok({ plan }), status: 202 }));
  const said: string[] = [];
  await askToJoin({ config, addresses: [member.url], onWaiting: () => undefined, onRisk: (risk) => said.push(risk) });
  expect(said).toEqual(risks);
});

test('a node that is refused permanently does not retry', async () => {
  await expect(join(() => refusal('change_refused'))).rejects.toThrow('The stub says change_refused.');
  expect(member?.requests).toHaveLength(1);
});

test('a node that knows no member asks one that dials it, and outlasts its refusal', async () => {
  const dialer = (member = await startStub((_request, count) => (count === 1 ? refusal('change_refused') : accepted)));
  const said: string[] = [];
  await askToJoin({ config, addresses: [], announced: () => [dialer.url], onWaiting: (reason) => said.push(reason) });
  expect([said.at(-1), dialer.requests.length]).toEqual(['waiting to join: The stub says change_refused.', 2]);
});

test('a member accepts the printed request', async () => {
  skipWithout('a POSIX shell');
  const labels = { rack: "the operator's" };
  let printed = '';
  await askToJoin({ config: { ...config, labels }, addresses: [], onWaiting: (reason) => (printed = reason) });
  const command = printed.replace('waiting to join; add this node with: ', '').replace('<any member>', 'http://member');
  // Not every machine has curl, so the shell only reports the arguments that curl would get.
  const script = `curl() { printf '%s\\n' "$@"; }; ${command}`;
  const words = execFileSync('sh', ['-c', script], { encoding: 'utf8' }).trimEnd().split('\n');
  const [, method = '', url = '', , header = '', , body = ''] = words;
  expect(words).toEqual(['-X', 'POST', 'http://member/v1/cluster/nodes', '-H', header, '-d', body]);

  const front = await startFront();
  try {
    const [name = '', value = ''] = header.split(': ');
    const answer = await send(front.baseUrl, { method, path: new URL(url).pathname, headers: { [name]: value }, body });
    expect(answer.status).toBe(202);
    expectJson(answer, 'plan');
    expect(front.node.seenChanges).toMatchObject([{ change: { node: { nodeId: 'n4', labels } } }]);
  } finally {
    await front.close();
  }
});
