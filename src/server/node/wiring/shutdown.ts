/** The ways in which a node stops. `ComposedNode` describes `handOver`, `halt` and `close`. */
import { sleep, type Clock } from '../../../base/clock.ts';
import { removalAdvice } from '../../../network/transport/removal-notice.ts';
import type { RpcServer } from '../../../network/rpc/server.ts';
import { isRemoved } from '../lifecycle/exclusions.ts';
import type { WiredServices } from './services.ts';
import type { Subsystems } from './subsystems.ts';

interface NodeShutdownOptions extends Subsystems, WiredServices {
  readonly server: RpcServer;
  readonly stopReadinessLog: (() => void) | undefined;
}

export class NodeShutdown {
  readonly #options: NodeShutdownOptions;
  #halted = false;
  #isClosing = false;

  constructor(options: NodeShutdownOptions) {
    this.#options = options;
  }

  get isStopped(): boolean {
    return this.#halted || this.#isClosing;
  }

  handOver(): Promise<void> {
    const { parts, health, host, stopReadinessLog } = this.#options;
    stopReadinessLog?.();
    health.leave();
    return host.handOver(parts.identity.identity().nonce);
  }

  halt(): void {
    const { server, host, metadata } = this.#options;
    this.#halted = true;
    // Untrusted state must not reach a child.
    metadata.splits.stop();
    this.#stopServices();
    // Refuse new peer requests, without waiting for those in flight.
    void server.drain();
    host.halt();
  }

  haltIfRemoved(): void {
    const { parts, nodeId, map, health } = this.#options;
    if (this.isStopped || !isRemoved(map, parts.identity)) return;
    health.leave(removalAdvice(nodeId));
    this.halt();
    parts.identity.saveMap(map.changesSince(0));
    parts.onRemoved?.();
  }

  async close(): Promise<void> {
    const { parts, transport, announcements, disks, host, metadata, formation, server, stopReadinessLog } =
      this.#options;
    this.#isClosing = true;
    this.#stopServices();
    stopReadinessLog?.();
    announcements?.stop();
    formation.stop();
    metadata.stop();
    // A halted node responds to nothing, so its peers have to retry elsewhere.
    if (!this.#halted) await drained(server, parts.clock, parts.config.limits.drainTimeoutMs);
    await host.stop();
    disks.stop();
    await transport.close();
  }

  #stopServices(): void {
    const { health, backend, services, cuts, sharedCuts, viewRegistry, samples } = this.#options;
    health.shutDown();
    backend.shutDown();
    services.backups.stop();
    cuts.stop();
    sharedCuts.stop();
    viewRegistry.stop();
    samples?.stop();
  }
}

/** Waits until the peer requests in flight have completed and their responses are sent. */
async function drained(server: RpcServer, clock: Clock, timeoutMs: number): Promise<void> {
  await Promise.race([server.drain(), sleep(clock, timeoutMs)]);
  await sleep(clock, 1);
}
