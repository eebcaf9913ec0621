/**
 * Follows the standing of each node in the directory. The cancel of a drain is accepted only if the node stays: at some
 * moment during the request it was neither draining nor removed. A removed node never returns with its old membership.
 */
import type { NodeRecord } from '../../../../../src/cluster/map/records.ts';
import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import { Violation } from '../../violation.ts';

const rule = 'drains';

export class Standings {
  /** Oldest first. An initial member has no record until something about it changes. */
  readonly #records = new Map<NodeId, NodeRecord[]>();

  /** Call it once for each record, in log order. Returns whether the record begins a drain. */
  recorded(record: NodeRecord): boolean {
    const { nodeId, standing, stay } = record;
    const earlier = this.#records.get(nodeId) ?? [];
    const previous = earlier.at(-1);
    this.#records.set(nodeId, [...earlier, record]);
    if (previous?.standing === 'removed' && previous.stay === stay && (standing === 'up' || standing === 'draining')) {
      throw new Violation(rule, `${nodeId} was removed, and is ${standing} again without having rejoined`);
    }
    return standing === 'draining' && previous?.standing !== 'draining';
  }

  /** Call it when the cancel of a recorded drain is sent, and the returned function if it is accepted. */
  cancelSent(nodeId: NodeId): () => void {
    const current = (this.#records.get(nodeId)?.length ?? 0) - 1;
    return () => {
      const standings = (this.#records.get(nodeId) ?? []).slice(current).map(({ standing }) => standing);
      if (standings.some((standing) => standing === 'up' || standing === 'joining')) return;
      throw new Violation(rule, `the drain of ${nodeId} counts as cancelled, but it is ${standings.join(', then ')}`);
    };
  }
}
