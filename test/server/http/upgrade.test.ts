import { afterAll, beforeAll, expect, test } from 'vitest';
import { featureLevels } from '../../../src/core/feature-levels.ts';
import type { FinalizeOutcome } from '../../../src/cluster/features/upgrade.ts';
import { upgradeStatus } from '../../../src/cluster/features/upgrade-status.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { expectJson, expectProblem } from './expect-response.ts';
import { send } from './http-client.ts';
import { startFront, type Front } from './start-front.ts';

const finalize = { method: 'POST', path: '/v1/cluster/upgrade/finalize' };
const later = Object.entries<number>(featureLevels).filter(([, level]) => level > 2);
const own = { supported: 2, promised: 1, active: 1 };
const status = upgradeStatus(
  own,
  new Map([
    ['n1' as NodeId, own],
    ['n2' as NodeId, undefined],
  ]),
);

let front: Front;
beforeAll(async () => {
  front = await startFront();
});
afterAll(() => front.close());

/** Returns the time that each call was given, in ms. */
function finalizeWith(outcome: FinalizeOutcome): number[] {
  const calls: number[] = [];
  front.node.finalizeUpgrade = (deadlineAt) => {
    calls.push(deadlineAt - front.node.nowMs());
    return Promise.resolve(outcome);
  };
  return calls;
}

test('the status lists the features and names an absent member', async () => {
  front.node.upgradeStatus = () => Promise.resolve(status);
  expect(expectJson(await send(front.baseUrl, { path: '/v1/cluster/upgrade' }), 'upgrade')).toEqual({
    state: 'pending',
    activeLevel: 1,
    supportedLevel: 2,
    features: [
      'increment',
      'restore',
      'touch',
      'sessions',
      'keepTtl',
      'auth',
      'taggedWatch',
      'leases',
      'crossPartition',
      'replicas',
      'locks',
    ]
      .map((name) => ({ name, level: 2, enabled: false }))
      .concat(later.map(([name, level]) => ({ name, level, enabled: false }))),
    nodes: [
      { nodeId: 'n1', reachable: true, supportedLevel: 2, promisedLevel: 1, activeLevel: 1 },
      { nodeId: 'n2', reachable: false, supportedLevel: null, promisedLevel: null, activeLevel: null },
    ],
    blockers: ['n2 is unreachable: start it or remove it from the cluster'],
  });
});

test('finalize passes on the timeout and returns the status', async () => {
  const calls = finalizeWith({ type: 'finalized', status });
  const answer = await send(front.baseUrl, { ...finalize, headers: { 'Flotilla-Timeout-Ms': '30000' } });
  expect([answer.status, expectJson(answer, 'upgrade')]).toEqual([200, status]);
  expect(calls[0]).toBeGreaterThan(5000);
});

test.each([
  ['refused', 'change_refused'],
  ['no_leader', 'no_leader'],
  ['unknown', 'outcome_unknown'],
] as const)('the outcome %s becomes %s', async (type, code) => {
  finalizeWith({ type, detail: 'the reason' });
  expect(expectProblem(await send(front.baseUrl, finalize), code).detail).toContain('the reason');
});

test('a request that may have meant a dry run does not finalize', async () => {
  const calls = finalizeWith({ type: 'finalized', status });
  const body = { body: '{"dry_run":true}', headers: { 'Content-Type': 'application/json' } };
  expectProblem(await send(front.baseUrl, { ...finalize, path: `${finalize.path}?dry_run=true` }), 'invalid_request');
  expectProblem(await send(front.baseUrl, { ...finalize, ...body }), 'invalid_request');
  expectProblem(await send(front.baseUrl, { path: finalize.path }), 'method_not_allowed');
  expect(calls).toEqual([]);
});
