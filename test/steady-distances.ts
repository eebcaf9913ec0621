/**
 * A round trip on loopback measures only the machine's load, which must not decide which node a store chooses. Every
 * store in a test's process therefore measures one millisecond. On a fake clock, the test decides the round trips.
 */
import { onTestFinished, vi } from 'vitest';
import { Distances } from '../src/client/routing/distances.ts';

const steadyMs = 1;
let isMeasured = false;

/** Until the test ends, stores see their real round trips. */
export function measureDistances(): void {
  isMeasured = true;
  onTestFinished(() => void (isMeasured = false));
}

const seen = (ms: number): number => (isMeasured || vi.isFakeTimers() ? ms : steadyMs);

// These are not spies, which would record every response and which `restoreAllMocks` would remove.
const original = Object.getOwnPropertyDescriptors(Distances.prototype);
Distances.prototype.probed = function (node, ms) {
  original.probed.value!.call(this, node, ms === undefined ? undefined : seen(ms));
};
Distances.prototype.responded = function (node, ms) {
  original.responded.value!.call(this, node, seen(ms));
};
