/** Asks leaders for their positions, with one call per node for all partitions of a watch or a round of bookmarks. */
import type { Clock } from '../../../base/clock.ts';
import type { Lineage } from '../../../cluster/replica/lineage.ts';
import { bestHint, type LeaderSources } from '../../../cluster/routing/best-leader.ts';
import { beginSearch } from '../../../cluster/routing/leader-search.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { Router } from '../../../cluster/routing/router.ts';
import type { SharedReads } from '../../../cluster/routing/shared-reads.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { AskPoint } from './positions.ts';

export interface LeaderPointsPorts extends LeaderSources {
  readonly clock: Clock;
  readonly router: Pick<Router, 'execute'>;
  readonly sharedReads: Pick<SharedReads, 'read'>;
  readonly learnSplits: (children: Lineage['children']) => void;
}

interface PointRequest {
  readonly partition: PartitionId;
  readonly resolve: (outcome: KvOutcome) => void;
  readonly reject: (error: unknown) => void;
}

/** A shared call waits for its slowest partition. After this long, or half the time, each is also asked by itself. */
const sharedWaitMsMax = 500;

export class LeaderPoints {
  readonly #ports: LeaderPointsPorts;
  /** By leader and deadline. */
  readonly #unsent = new Map<string, PointRequest[]>();

  constructor(ports: LeaderPointsPorts) {
    this.#ports = ports;
  }

  readonly ask: AskPoint = (partition, deadlineAt, keys) => {
    const { map, nodeId } = this.#ports;
    const descriptor = map.partition(partition);
    const leader = descriptor && bestHint(this.#ports, beginSearch(descriptor))?.nodeId;
    if (keys !== undefined || leader === undefined || leader === nodeId)
      return this.#route(partition, deadlineAt, keys);
    return new Promise((resolve, reject) => {
      const name = `${leader} ${deadlineAt}`;
      const requests = this.#unsent.get(name) ?? [];
      requests.push({ partition, resolve, reject });
      if (requests.length > 1) return;
      this.#unsent.set(name, requests);
      queueMicrotask(() => {
        this.#unsent.delete(name);
        this.#askTogether(requests, deadlineAt).catch((error: unknown) => requests.forEach((one) => one.reject(error)));
      });
    });
  };

  async #askTogether(requests: readonly PointRequest[], deadlineAt: number): Promise<void> {
    const { clock, sharedReads, learnSplits } = this.#ports;
    const remaining = new Set(requests);
    const routeRemaining = (): void => {
      for (const { partition, resolve, reject } of remaining) this.#route(partition, deadlineAt).then(resolve, reject);
      remaining.clear();
    };
    const leftMs = Math.max(0, deadlineAt - clock.monotonicMs());
    const cancel = clock.after(Math.min(sharedWaitMsMax, leftMs / 2), routeRemaining);
    const reads = requests.map(({ partition }) => ({ type: 'point', partition, reportsLocks: true }) as const);
    const outcomes = await sharedReads.read(reads, { deadlineAt });
    cancel();
    for (const [at, request] of requests.entries()) {
      const outcome = outcomes[at];
      if (outcome?.type !== 'point') continue;
      if (outcome.lineage !== undefined) learnSplits(outcome.lineage.children);
      remaining.delete(request);
      request.resolve(outcome);
    }
    routeRemaining();
  }

  #route(partition: PartitionId, deadlineAt: number, keys?: KeyBounds): Promise<KvOutcome> {
    const scope = keys === undefined ? ({ reportsLocks: true } as const) : { keys };
    return this.#ports.router.execute(
      { type: 'point', partition, ...scope },
      { route: 'forward', hops: 0, deadlineAt },
    );
  }
}
