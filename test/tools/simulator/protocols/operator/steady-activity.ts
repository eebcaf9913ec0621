/**
 * The history reports the true rate of each node in every interval, and their sum, also across restarts, pauses and
 * jumps of the wall clock. Each simulated node counts operations at a constant rate of its own, so the truth is known.
 */
import type { Activity } from '../../../../../src/cluster/admin/history-buffer.ts';
import type { ClusterHistory } from '../../../../../src/cluster/admin/history.ts';
import { Violation } from '../../violation.ts';
import type { SimNode } from '../../world/sim-node.ts';

const noObservations = { bounds: [], counts: [] };

/** Call it before the nodes start. */
export function reportSteadyActivity(nodes: readonly SimNode[]): void {
  for (const node of nodes) {
    node.startHooks.push({
      parts({ clock }) {
        const startedAtMs = clock.monotonicMs();
        const activity = (): Activity => ({
          operations: (rateOf(nodes, node.nodeId) * (clock.monotonicMs() - startedAtMs)) / 1000,
          errors: 0,
          requestSeconds: noObservations,
          fsyncSeconds: noObservations,
          eventLoopBusyMs: 0,
          memoryBytes: 1,
        });
        return { activity };
      },
    });
  }
}

export function checkHistory(nodes: readonly SimNode[], { samples }: ClusterHistory): void {
  for (const { at, total, nodes: reported } of samples) {
    const check = (what: string, rate: number, expected: number): void => {
      if (rate !== expected) throw new Violation('history', `${what} has the rate ${rate} at ${at}, not ${expected}`);
    };
    for (const { id, operationsPerSecond } of reported) check(id, operationsPerSecond, rateOf(nodes, id));
    const sum = [...new Set(reported.map(({ id }) => id))].reduce((all, id) => all + rateOf(nodes, id), 0);
    check('the cluster', total.operationsPerSecond, sum);
  }
}

/** Operations per second. */
function rateOf(nodes: readonly SimNode[], nodeId: string): number {
  return 100 * (1 + nodes.findIndex((node) => node.nodeId === nodeId));
}
