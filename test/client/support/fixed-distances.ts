/** Round trips on loopback measure only the machine's load, so a test of a store's choice of nodes sets them. */
import { onTestFinished, vi } from 'vitest';
import { Distances } from '../../../src/client/routing/distances.ts';

/** Until the test ends, every store in this process is at these distances from the nodes that it knows. */
export function fixDistances(roundTripMs: (url: string) => number = () => 1): void {
  const spies = [
    vi.spyOn(Distances.prototype, 'msTo').mockImplementation(roundTripMs),
    vi.spyOn(Distances.prototype, 'isSettled').mockReturnValue(true),
  ];
  onTestFinished(() => spies.forEach((spy) => spy.mockRestore()));
}
