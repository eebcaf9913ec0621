/**
 * Runs one pod's command as a process, and does a kubelet's work for it: volumes, variables, restarts, the readiness
 * probe, the preStop hook and the grace period. It has no liveness probe, resource limits or isolation.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { nodeFlags } from '../../../../src/testing/node-process.ts';
import type { ControlPlane } from './control-plane.ts';
import { zoneLabel, type Pod } from './objects.ts';

export const withPodNetwork = `--require "${fileURLToPath(new URL('pod-network.cjs', import.meta.url))}"`;
const restartDelayMs = 10_000;
const serviceZone = 'svc.cluster.local';

const runs = (child: ChildProcess | undefined) => child?.exitCode === null && child.signalCode === null;

function killGroup({ pid }: ChildProcess): void {
  try {
    process.kill(-pid!, 'SIGKILL');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

export class PodProcess {
  pod: Pod;
  readonly ip: string;
  isReady = false;
  readonly #plane: ControlPlane;
  /** Undefined if the image cannot be pulled. */
  readonly #program: string | undefined;
  readonly #root: string;
  #main: ChildProcess | undefined;
  #hook: ChildProcess | undefined;
  #startsAtMs = 0;
  #probesAtMs = 0;
  #failedProbes = 0;

  constructor(plane: ControlPlane, pod: Pod, { ip, program }: { ip: string; program: string | undefined }) {
    this.#plane = plane;
    this.pod = pod;
    this.ip = ip;
    this.#program = program;
    this.#root = join(plane.directory, 'pods', pod.metadata.uid);
  }

  get isRunning(): boolean {
    return runs(this.#main);
  }

  get isTerminating(): boolean {
    return this.pod.metadata.deletionTimestamp !== undefined;
  }

  /** Takes the next step towards what `pod` says. */
  async sync(): Promise<void> {
    if (this.isTerminating) return this.#terminate();
    if (this.isRunning) return this.#probe();
    if (this.isReady) await this.#report(false);
    if (this.#program === undefined || Date.now() < this.#startsAtMs) return;
    this.#startsAtMs = Date.now() + restartDelayMs;
    if (!(await this.#mount())) return;
    const [{ command = ['flotilla'], args }] = this.pod.spec.containers;
    this.#main = this.#spawn([...command, ...args].map((word) => this.#expand(word)));
    await this.#report(false);
  }

  /** A kubelet also does this within a minute or so of a change. Returns false if a Secret is missing. */
  async writeSecrets(): Promise<boolean> {
    for (const { name, mountPath } of this.pod.spec.containers[0].volumeMounts) {
      const { secret, projected } = this.pod.spec.volumes.find((volume) => volume.name === name)!;
      const sources = secret ? [{ secret: { ...secret, name: secret.secretName, items: undefined } }] : [];
      for (const { secret: source } of projected?.sources ?? sources) {
        const found = await this.#api<{ data: Record<string, string> }>('GET', `secrets/${source.name}`);
        if (found === undefined && source.optional !== true) return false;
        for (const [key, text] of Object.entries(found?.data ?? {})) {
          const file = source.items ? source.items.find((item) => item.key === key)?.path : key;
          if (file === undefined) continue;
          const path = join(this.#root + mountPath, file);
          writeFileSync(`${path}.new`, Buffer.from(text, 'base64'), { mode: 0o440 });
          renameSync(`${path}.new`, path);
        }
      }
    }
    return true;
  }

  /** The container's file system, with its volumes and the image's `flotilla`. */
  get root(): string {
    return this.#root;
  }

  /** Stops the node, but not a command that wraps it. */
  freeze(): void {
    process.kill(-this.#main!.pid!, 'SIGSTOP');
    if (this.#main!.spawnfile !== 'flotilla') process.kill(this.#main!.pid!, 'SIGCONT');
  }

  async kill(): Promise<void> {
    for (const child of [this.#hook, this.#main]) {
      if (!runs(child)) continue;
      killGroup(child!);
      await once(child!, 'exit');
    }
  }

  async #terminate(): Promise<void> {
    const { name, uid, deletionTimestamp } = this.pod.metadata;
    const overdueMs = Date.now() - Date.parse(deletionTimestamp!);
    if (!this.isRunning || overdueMs > 2000) {
      await this.kill();
      await this.#api('DELETE', `pods/${name}`, { gracePeriodSeconds: 0, preconditions: { uid } });
      return;
    }
    await this.#publishServices();
    const command = this.pod.spec.containers[0].lifecycle?.preStop.exec.command;
    this.#hook ??= command && this.#spawn(command);
    // As in a kubelet, the hook's exit code does not matter.
    if (!this.#main!.killed && (!runs(this.#hook) || overdueMs > 0)) this.#main!.kill('SIGTERM');
  }

  /** The absolute names of the Services that exist, which only the hook looks up. */
  async #publishServices(): Promise<void> {
    const { items } = (await this.#plane.api<{ items: Pick<Pod, 'metadata'>[] }>('GET', '/services'))!;
    const names = items.map(({ metadata }) => `${metadata.name}.${metadata.namespace}.${serviceZone}.`);
    const file = join(this.#root, 'services.json');
    writeFileSync(`${file}.new`, JSON.stringify(names));
    renameSync(`${file}.new`, file);
  }

  /** Returns false if a Secret is missing. */
  async #mount(): Promise<boolean> {
    rmSync(this.#root, { recursive: true, force: true });
    for (const { name, mountPath } of this.pod.spec.containers[0].volumeMounts) {
      const { persistentVolumeClaim: claim } = this.pod.spec.volumes.find((volume) => volume.name === name)!;
      const path = this.#root + mountPath;
      mkdirSync(claim ? dirname(path) : path, { recursive: true });
      if (claim) {
        const bound = await this.#api<{ spec: { volumeName: string } }>(
          'GET',
          `persistentvolumeclaims/${claim.claimName}`,
        );
        const disk = join(this.#plane.directory, bound!.spec.volumeName);
        mkdirSync(disk, { recursive: true });
        symlinkSync(disk, path);
      }
    }
    if (!(await this.writeSecrets())) return false;
    writeFileSync(join(this.#root, 'resolv.conf'), `search ${this.pod.metadata.namespace}.${serviceZone}\n`);
    const script = `#!/bin/sh\nexec '${process.execPath}' ${nodeFlags.join(' ')} '${this.#program}' "$@"\n`;
    writeFileSync(join(this.#root, 'flotilla'), script, { mode: 0o755 });
    return true;
  }

  #variables(): Record<string, string> {
    const { metadata, spec } = this.pod;
    const fields: Record<string, string | undefined> = {
      'metadata.name': metadata.name,
      'spec.nodeName': spec.nodeName,
      [`metadata.labels['${zoneLabel}']`]: metadata.labels[zoneLabel],
    };
    return Object.fromEntries(
      spec.containers[0].env.map(({ name, value, valueFrom }) => [
        name,
        value ?? fields[valueFrom!.fieldRef.fieldPath] ?? '',
      ]),
    );
  }

  #expand(word: string): string {
    return word.replaceAll(/\$\$|\$\((\w+)\)/g, (text, name: string) =>
      text === '$$' ? '$' : (this.#variables()[name] ?? text),
    );
  }

  #spawn([command, ...words]: string[]): ChildProcess {
    const { directory } = this.#plane;
    const env = {
      PATH: `${this.#root}:${process.env['PATH']}`,
      NODE_OPTIONS: withPodNetwork,
      TEST_POD_IP: this.ip,
      TEST_HOSTS: join(directory, 'hosts.json'),
      TEST_SERVICES: join(this.#root, 'services.json'),
      FLOTILLA_DATA_DIR: `${this.#root}/var/lib/flotilla/data`,
      ...this.#variables(),
    };
    const log = openSync(join(directory, `${this.pod.metadata.name}.log`), 'a');
    const local = words.map((word) =>
      word.replaceAll('/etc/flotilla', `${this.#root}/etc/flotilla`).replaceAll('/etc/resolv.conf', 'resolv.conf'),
    );
    const child = spawn(command!, local, { cwd: this.#root, env, stdio: ['ignore', log, log], detached: true });
    closeSync(log);
    // As in a container, nothing that the command has started outlives it.
    child.once('exit', () => killGroup(child));
    return child;
  }

  async #probe(): Promise<void> {
    if (Date.now() < this.#probesAtMs) return;
    const [{ readinessProbe: probe, ports }] = this.pod.spec.containers;
    this.#probesAtMs = Date.now() + 1000 * probe.periodSeconds;
    const port = ports.find(({ name }) => name === probe.httpGet.port)!.containerPort;
    // A kubelet does not verify the certificate either.
    const options = { agent: false, rejectUnauthorized: false, signal: AbortSignal.timeout(3000) };
    const passes = await new Promise<boolean>((resolve) => {
      get(`https://${this.ip}:${port}${probe.httpGet.path}`, options, (response) =>
        resolve(response.resume().statusCode === 200),
      ).on('error', () => resolve(false));
    });
    this.#failedProbes = passes ? 0 : this.#failedProbes + 1;
    if (passes !== this.isReady && (passes || this.#failedProbes >= probe.failureThreshold)) await this.#report(passes);
  }

  async #report(isReady: boolean): Promise<void> {
    this.isReady = isReady;
    const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime: new Date() }];
    const containerStatuses = [{ name: 'flotilla', ready: isReady, state: { running: {} } }];
    const status = { phase: 'Running', conditions, containerStatuses };
    await this.#api('PATCH', `pods/${this.pod.metadata.name}/status`, { status });
  }

  #api<Body>(method: string, path: string, body?: object): Promise<Body | undefined> {
    return this.#plane.api(method, `/namespaces/${this.pod.metadata.namespace}/${path}`, body);
  }
}
