/** What commands say while the initial members run without data and wait for `flotilla bootstrap`. */
import { expect, it, onTestFinished } from 'vitest';
import { newToken } from '../../src/api/tokens.ts';
import { bootstrapAdvice } from '../../src/server/node/lifecycle/rejoin.ts';
import { ok, refusal, startStub } from '../client/support/stub-node.ts';
import { runInProcess } from './in-process.ts';

async function flotilla(line: string) {
  const reasons = ['the cluster is not formed: waiting for the other initial members', bootstrapAdvice('/data')];
  const readiness = { ...ok({ status: 'not_ready', nodeId: 'n1', reasons }), status: 503 };
  const node = await startStub(({ url }) => (url.pathname === '/readyz' ? readiness : refusal('unauthenticated')), {
    identity: ok({}),
  });
  onTestFinished(() => node.close());
  return runInProcess(line.split(' '), { environment: { FLOTILLA_SERVER: node.url, FLOTILLA_TOKEN: newToken() } });
}

const remedy = /n1 is not ready: .*no initial member has any data.*with their volumes.*flotilla bootstrap --data/;

it.each(['get k', 'put k v', 'status', 'doctor'])('%s gives the reason and the remedy of the node', async (line) => {
  const { code, stderr } = await flotilla(line);
  expect([code, stderr]).toEqual([5, expect.stringMatching(remedy)]);
  expect(stderr).not.toMatch(/can be reached|address/);
});

it('so does doctor --json', async () => {
  const { stdout } = await flotilla('doctor --json');
  expect(stdout).toMatch(remedy);
  expect(stdout).not.toContain('that the nodes are running');
});
