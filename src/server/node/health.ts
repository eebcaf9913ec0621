/** Decides whether the node is ready, and explains why not. */
import { tooOldVersion } from '../../network/transport/oldest-peer.ts';
import type { Readiness, ReadinessScope } from '../../cluster/admin/status-types.ts';
import type { DiskWatch } from './disk/disk-watch.ts';
import type { DiskStall } from './disk/storage-watch.ts';
import type { GroupHost } from '../../cluster/host/group-host.ts';

export interface NodeHealthOptions {
  /** The data that the node lacks, such as replicas that are not rebuilt. It forwards their requests meanwhile. */
  readonly missing: () => readonly (string | undefined)[];
  /** Why the node should get no request for any partition, such as a token policy that is too old. */
  readonly unfit: () => readonly (string | undefined)[];
  readonly reachesAnyPartition: () => boolean;
  /** Problems with peer connections. They explain a node that is not ready, but do not make it so. */
  readonly connectivity: () => readonly string[];
  /** A peer that is refused for its version. It comes first among the reasons, and replaces the advice on links. */
  readonly tooOldPeer: () => string | undefined;
  readonly host: GroupHost;
  readonly disks: Pick<DiskWatch, 'low'>;
  readonly diskStall?: (() => DiskStall | undefined) | undefined;
}

export class NodeHealth {
  readonly #options: NodeHealthOptions;
  /** Why the node will not become ready again. */
  #leaving: string | undefined;
  #isShutDown = false;

  constructor(options: NodeHealthOptions) {
    this.#options = options;
  }

  get isShutDown(): boolean {
    return this.#isShutDown;
  }

  readiness(scope: ReadinessScope = 'hosted'): Readiness {
    if (this.#leaving !== undefined) return { ready: false, reasons: [this.#leaving] };
    const { unfit, disks, diskStall } = this.#options;
    const stall = diskStall?.();
    const reasons = [stall?.reason, ...this.#partitionReasons(scope), ...unfit()].filter((one) => one !== undefined);
    const warnings = [...disks.low.values()];
    return {
      ready: reasons.length === 0,
      reasons: reasons.length === 0 ? reasons : this.#explained(reasons),
      ...(warnings.length === 0 ? {} : { warnings }),
      ...(stall === undefined ? {} : { diskStalledMs: stall.stalledMs }),
    };
  }

  /** Fails the readiness check so that load balancers avoid this node. Requests are still served. */
  leave(reason = 'the node is shutting down'): void {
    this.#leaving ??= reason;
  }

  /** Refuses all further changes to the cluster. */
  shutDown(): void {
    this.leave();
    this.#isShutDown = true;
  }

  #explained(reasons: readonly string[]): readonly string[] {
    const tooOld = this.#options.tooOldPeer();
    return tooOld === undefined ? [...reasons, ...this.#options.connectivity()] : [tooOldVersion(tooOld), ...reasons];
  }

  #partitionReasons(scope: ReadinessScope): readonly (string | undefined)[] {
    const { host, missing, reachesAnyPartition } = this.#options;
    if (scope === 'any' && reachesAnyPartition()) return [];
    const hosted = [...host.readiness.check().reasons, ...missing()];
    return scope === 'any' ? ['this node reaches no partition that has a leader', ...hosted] : hosted;
  }
}
