/**
 * Stands in for the kubelets, DNS and kube-proxy of a cluster with one release, named flotilla. It runs only the pods
 * of nodes. Each gets a new loopback address, so they all use the real ports.
 */
import { once } from 'node:events';
import { renameSync, writeFileSync } from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ControlPlane } from './control-plane.ts';
import type { Pod } from './objects.ts';
import { PodProcess } from './pod-process.ts';

const endpointsLagMs = 1000;

export class Machines {
  /** The fewest nodes that have run at once since this was last set. */
  fewestRunning = Infinity;
  readonly #plane: ControlPlane;
  readonly #images: Record<string, string>;
  #network = '';
  readonly #pods = new Map<string, PodProcess>();
  readonly #servers: Server[] = [];
  #endpoints: string[] = [];
  #addresses = 0;
  #connections = 0;
  #isClosed = false;
  #syncing: Promise<void> | undefined;

  /** `images` maps each image that exists to its program. */
  constructor(plane: ControlPlane, images: Record<string, string>) {
    this.#plane = plane;
    this.#images = images;
  }

  /** The Service is also reachable from outside the cluster, at this port of localhost. */
  async start(outsidePort: number): Promise<void> {
    // The port is reserved, so no other test has these addresses.
    this.#network = `127.${outsidePort >> 8}.${outsidePort & 255}`;
    for (const address of [
      { host: `${this.#network}.1`, port: 7001 },
      { host: '127.0.0.1', port: outsidePort },
    ]) {
      const server = createServer((socket) => this.#forward(socket)).listen(address);
      this.#servers.push(server);
      await once(server, 'listening');
    }
    this.#syncing = this.#keepInSync();
  }

  /** The pods that have a machine, by name. */
  get pods(): PodProcess[] {
    return [...this.#pods.values()].sort((one, other) => one.pod.metadata.name.localeCompare(other.pod.metadata.name));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled([this.#syncing]);
    for (const server of this.#servers) server.close();
    await Promise.all(this.pods.map((pod) => pod.kill()));
  }

  async #keepInSync(): Promise<void> {
    while (!this.#isClosed) {
      await this.#readPods();
      this.#publish();
      await Promise.all(this.pods.map((pod) => pod.sync()));
      this.fewestRunning = Math.min(this.fewestRunning, this.pods.filter(({ isRunning }) => isRunning).length);
      await sleep(200);
    }
  }

  async #readPods(): Promise<void> {
    const { items } = (await this.#plane.api<{ items: Pod[] }>('GET', '/pods?fieldSelector=spec.nodeName!='))!;
    for (const [uid, known] of this.#pods) {
      if (items.some(({ metadata }) => metadata.uid === uid)) continue;
      this.#pods.delete(uid);
      await known.kill();
    }
    for (const pod of items) {
      const known = this.#pods.get(pod.metadata.uid) ?? this.#admit(pod);
      known.pod = pod;
      this.#pods.set(pod.metadata.uid, known);
    }
  }

  #admit(pod: Pod): PodProcess {
    const program = pod.spec.subdomain === undefined ? undefined : this.#images[pod.spec.containers[0].image];
    return new PodProcess(this.#plane, pod, { ip: `${this.#network}.${2 + (this.#addresses++ % 250)}`, program });
  }

  #publish(): void {
    const hosts: Record<string, string> = { flotilla: `${this.#network}.1` };
    for (const { pod, ip } of this.pods)
      hosts[`${pod.metadata.name}.${pod.spec.subdomain}.${pod.metadata.namespace}.svc`] = ip;
    const file = join(this.#plane.directory, 'hosts.json');
    writeFileSync(`${file}.new`, JSON.stringify(hosts));
    renameSync(`${file}.new`, file);
    const endpoints = this.pods.filter((pod) => pod.isReady && !pod.isTerminating).map(({ ip }) => ip);
    setTimeout(() => (this.#endpoints = endpoints), endpointsLagMs).unref();
  }

  /** Like kube-proxy, it tries one endpoint only. */
  #forward(socket: Socket): void {
    const host = this.#endpoints[this.#connections++ % this.#endpoints.length];
    if (host === undefined) return void socket.destroy();
    const upstream = connect({ host, port: 7001 });
    socket.on('error', () => upstream.destroy());
    upstream.on('error', () => socket.destroy());
    socket.pipe(upstream).pipe(socket);
  }
}
