/** A real kube-apiserver with its etcd, controller manager and scheduler, all on loopback. */
import { execFile, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { HttpClient } from '../../../../src/testing/http.ts';
import { freePorts } from '../../../../src/testing/ports.ts';

const programs = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler', 'kubectl', 'helm'];
export const pathOf = (name: string) =>
  spawnSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).stdout.trim();
export const hasKubernetes = process.platform === 'linux' && programs.every(pathOf);

/** Without those that expect a kubelet's heartbeats, and those of endpoints, which refuse loopback addresses. */
const controllers = [
  ...['statefulset', 'deployment', 'replicaset', 'job', 'disruption', 'garbagecollector', 'namespace'],
  ...['serviceaccount', 'persistentvolume-binder', 'pvc-protection', 'pv-protection'],
];

export class ControlPlane {
  readonly directory = mkdtempSync(join(tmpdir(), 'flotilla-kubernetes-'));
  /** For `kubectl` and `helm`, so that they use no other cluster. */
  readonly environment = { KUBECONFIG: join(this.directory, 'kubeconfig'), HOME: this.directory };
  readonly #children: ChildProcess[] = [];
  #client: HttpClient | undefined;
  #server = '';

  async start(): Promise<void> {
    const [port, etcdPort, etcdPeerPort] = await freePorts(3);
    const [etcd, etcdPeer] = [`http://127.0.0.1:${etcdPort}`, `http://127.0.0.1:${etcdPeerPort}`];
    this.#server = `https://127.0.0.1:${port}`;
    const token = this.#writeCredentials();
    this.#spawn('etcd', {
      'listen-client-urls': etcd,
      'advertise-client-urls': etcd,
      'listen-peer-urls': etcdPeer,
    });
    this.#spawn('kube-apiserver', {
      'etcd-servers': etcd,
      'bind-address': '127.0.0.1',
      'advertise-address': '127.0.0.1',
      'endpoint-reconciler-type': 'none',
      'secure-port': String(port),
      'cert-dir': '.',
      'token-auth-file': 'tokens.csv',
      'service-account-issuer': this.#server,
      'service-account-key-file': 'accounts.key',
      'service-account-signing-key-file': 'accounts.key',
      'disable-admission-plugins': 'TaintNodesByCondition',
      // It copies a machine's zone to its pods, which is the default from Kubernetes 1.35.
      'feature-gates': 'PodTopologyLabelsAdmission=true',
    });
    await this.#awaitReady(token);
    const common = { kubeconfig: 'kubeconfig', 'leader-elect': 'false', 'secure-port': '0' };
    this.#spawn('kube-controller-manager', {
      ...common,
      controllers: controllers.join(),
      'flex-volume-plugin-dir': 'plugins',
    });
    this.#spawn('kube-scheduler', common);
  }

  /** Undefined if the object is gone, or has been replaced. */
  async api<Body>(method: string, path: string, body?: object): Promise<Body | undefined> {
    const text = body === undefined ? '' : JSON.stringify(body);
    const headers = {
      'Content-Type': method === 'PATCH' ? 'application/strategic-merge-patch+json' : 'application/json',
      'Content-Length': String(Buffer.byteLength(text)),
    };
    const options = { headers, body: text, timeoutMs: 60_000 };
    const response = await this.#client!.request(method, `${this.#server}/api/v1${path}`, options);
    if (response.status === 404 || response.status === 409) return undefined;
    if (response.status >= 300) throw new Error(`${method} ${path}: ${response.text()}`);
    return response.json() as Body;
  }

  /** Runs a command, such as `kubectl`, in the repository. Its words contain no spaces. */
  async run(command: string, input = ''): Promise<string> {
    const [name, ...words] = command.split(' ');
    const env = { PATH: process.env['PATH'], ...this.environment };
    const running = promisify(execFile)(name!, words, { env, cwd: new URL('../../../..', import.meta.url) });
    running.child.stdin!.on('error', () => undefined).end(input);
    return (await running).stdout;
  }

  async create(items: readonly object[]): Promise<void> {
    await this.run('kubectl create --validate=false -f -', JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
  }

  async close(): Promise<void> {
    this.#client?.close();
    for (const child of this.#children) if (child.kill('SIGKILL')) await once(child, 'exit');
    rmSync(this.directory, { recursive: true, force: true });
  }

  #writeCredentials(): string {
    const token = randomUUID();
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const write = (name: string, text: string | Buffer) =>
      writeFileSync(join(this.directory, name), text, { mode: 0o600 });
    write('accounts.key', privateKey.export({ type: 'sec1', format: 'pem' }));
    write('tokens.csv', `${token},admin,admin,system:masters\n`);
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name: 'test', cluster: { server: this.#server, 'certificate-authority': 'apiserver.crt' } }],
      users: [{ name: 'test', user: { token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    };
    write('kubeconfig', JSON.stringify(config));
    return token;
  }

  async #awaitReady(token: string): Promise<void> {
    const read = (name: string) => readFileSync(join(this.directory, name), 'utf8');
    while ((await this.run('kubectl get --raw /readyz').catch(() => '')) !== 'ok') {
      const ended = this.#children.find(({ exitCode }) => exitCode !== null);
      if (ended) throw new Error(`${ended.spawnfile} has exited:\n${read(`${ended.spawnfile}.log`).slice(-2000)}`);
      await sleep(500);
    }
    this.#client = new HttpClient({ ca: read('apiserver.crt'), token });
  }

  #spawn(name: string, flags: Record<string, string>): void {
    const log = openSync(join(this.directory, `${name}.log`), 'w');
    const words = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    const env = { PATH: process.env['PATH'] };
    this.#children.push(spawn(name, words, { cwd: this.directory, env, stdio: ['ignore', log, log] }));
    closeSync(log);
  }
}
