/** Under overload, an attempt can begin after its deadline. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { Caller } from '../../../src/client/calls/caller.ts';
import { ok, startStub } from '../support/stub-node.ts';

it('an attempt without time left sets no negative timer', async () => {
  const node = await startStub(() => ok({}));
  const caller = new Caller({ servers: [node.url], connectionsPerNode: 1, failFast: false });
  const warn = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => (warn.mockRestore(), caller.close(), node.close()));
  const late = { timeoutMs: -5, deadlineAtMs: performance.now() - 5 };
  await caller.attempt(node.url, { path: '/v1/batch', body: Buffer.from('{}'), ...late });
  expect(warn).not.toHaveBeenCalled();
});
