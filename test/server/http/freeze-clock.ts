import { onTestFinished, vi } from 'vitest';
import type { FakeNode } from './fake-node.ts';

/** Stops the node's monotonic clock for the current test, so that the timeouts it sees do not depend on the machine. */
export function freezeClock(node: FakeNode): void {
  const frozenMs = Math.ceil(node.nowMs());
  const clock = vi.spyOn(node, 'nowMs').mockReturnValue(frozenMs);
  onTestFinished(() => clock.mockRestore());
}
