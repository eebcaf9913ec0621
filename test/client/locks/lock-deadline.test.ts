import { afterEach, expect, it } from 'vitest';
import { useFakeTimersInSteps } from '../support/stepped-clock.ts';
import { startStub } from '../support/stub-node.ts';
import { closeAll, storeOf, toClose } from '../watch/watch-stub.ts';

afterEach(closeAll);

it("tryLock's timeout covers its wait for earlier contenders", async () => {
  useFakeTimersInSteps();
  const node = await startStub(() => 'never');
  toClose.push(node);
  const store = storeOf(node.url);
  const startedAtMs = performance.now();
  await Promise.allSettled(Array.from({ length: 6 }, () => store.tryLock('l', { timeoutMs: 400 })));
  expect(performance.now() - startedAtMs).toBeLessThan(500);
});
