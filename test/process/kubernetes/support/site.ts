/** Six machines in three zones, an operator's shell outside them, and an application that keeps writing. */
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { version } from '../../../../src/base/version.ts';
import { HttpClient } from '../../../../src/testing/http.ts';
import { freePorts } from '../../../../src/testing/ports.ts';
import { program } from '../../../cli/program.ts';
import { PageShell } from '../../support/page-shell.ts';
import { ControlPlane, pathOf } from './control-plane.ts';
import { Machines } from './machines.ts';
import { machine, storageClass, volumes } from './objects.ts';
import { withPodNetwork } from './pod-process.ts';

/** The real kubectl, except that it needs a kubelet for `exec`. The script stands in for that with `flotilla bootstrap`. */
function kubectlScript(planeDirectory: string): string {
  return `
    case "$*" in *' exec '*' -- flotilla bootstrap')
      uid=$('${pathOf('kubectl')}' -n "$2" get pod "$4" -o 'jsonpath={.metadata.uid}') || exit
      root='${planeDirectory}/pods/'$uid
      FLOTILLA_DATA_DIR="$root/var/lib/flotilla/data" exec "$root/flotilla" bootstrap
    esac
    exec '${pathOf('kubectl')}' "$@"`;
}

/** The step of the installation that creates the cluster. */
export const bootstrapStep = /^until .* flotilla bootstrap; .*/m;

export class Site {
  readonly plane = new ControlPlane();
  readonly machines: Machines;
  shell!: PageShell;
  url = '';
  readonly acknowledged: string[] = [];
  readonly failedWrites: string[] = [];
  #isWriting = false;
  #writing: Promise<void> | undefined;

  constructor(images: Record<string, string> = {}) {
    this.machines = new Machines(this.plane, { [`flotilla:${version()}`]: program, ...images });
  }

  async start(): Promise<void> {
    this.shell = await PageShell.open({ ...this.plane.environment, NODE_OPTIONS: withPodNetwork });
    await this.plane.start();
    const zones = ['a', 'b', 'c'].flatMap((zone) => [
      machine(`${zone}1`, zone),
      machine(`${zone}2`, zone),
      ...volumes(8, zone),
    ]);
    await this.plane.create([storageClass, ...zones]);
    await this.plane.run('kubectl label namespace default pod-security.kubernetes.io/enforce=restricted');
    const [port] = await freePorts(1);
    await this.machines.start(port!);
    this.url = `https://localhost:${port}`;
    this.shell.define('kubectl', kubectlScript(this.plane.directory));
    // It needs a kubelet.
    this.shell.replace(/^kubectl .*port-forward.*/gm, '');
    this.shell.replace('https://localhost:7001', this.url);
    this.shell.replace('registry.example.com/', '');
    symlinkSync(fileURLToPath(new URL('../../../../config', import.meta.url)), join(this.shell.directory, 'config'));
  }

  logOf(pod: string): string {
    return readFileSync(join(this.plane.directory, `${pod}.log`), 'utf8');
  }

  /** Plain HTTP through the Service, with a new connection for each write, and no retries. */
  startWrites(): void {
    this.#isWriting = true;
    this.#writing = this.#write();
  }

  async stopWrites(): Promise<void> {
    this.#isWriting = false;
    await this.#writing;
  }

  async lostWrites(): Promise<string[]> {
    const expected = [...this.acknowledged];
    const stored = new Set((await this.shell.run('flotilla ls steady/ --timeout 30s')).split('\n'));
    return expected.filter((key) => !stored.has(key));
  }

  async close(): Promise<void> {
    await this.stopWrites();
    await this.shell.close();
    await this.machines.close();
    await this.plane.close();
  }

  async #write(): Promise<void> {
    const read = (name: string) => readFileSync(join(this.shell.directory, 'cluster', name), 'utf8').trim();
    const client = new HttpClient({ ca: read('ca.pem'), token: read('admin.token') });
    const options = { body: 'value', headers: { Connection: 'close' }, timeoutMs: 30_000 };
    while (this.#isWriting) {
      const key = `steady/${this.acknowledged.length + this.failedWrites.length}`;
      const response = await client.request('PUT', `${this.url}/v1/kv/${key}`, options).catch(String);
      if (typeof response !== 'string' && response.status === 201) this.acknowledged.push(key);
      else
        this.failedWrites.push(
          `${new Date().toISOString()} ${typeof response === 'string' ? response : response.text()}`,
        );
      await sleep(40);
    }
    client.close();
  }
}
