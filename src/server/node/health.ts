/** Decides whether the node is ready, and explains why not. */
import type { Readiness } from '../../cluster/admin/status-types.ts';
import type { DiskWatch } from './admission/disk-watch.ts';
import type { DiskStall } from './admission/storage-watch.ts';
import type { GroupHost } from './groups/group-host.ts';

export interface NodeHealthOptions {
  /** Reasons for not being ready other than missing leaders, such as data that is not rebuilt. */
  readonly missing: () => readonly string[];
  /** Problems with peer connections. They explain a node that is not ready, but do not make it so. */
  readonly connectivity: () => readonly string[];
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

  readiness(): Readiness {
    if (this.#leaving !== undefined) return { ready: false, reasons: [this.#leaving] };
    const { host, missing, connectivity, disks, diskStall } = this.#options;
    const stall = diskStall?.();
    const reasons = [...(stall === undefined ? [] : [stall.reason]), ...host.readiness.check().reasons, ...missing()];
    const warnings = [...disks.low.values()];
    return {
      ready: reasons.length === 0,
      reasons: reasons.length === 0 ? reasons : [...reasons, ...connectivity()],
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
}
