/**
 * Runs the `flotilla init` command in the header of each file in `config/deploy`, and starts a cluster with the file's
 * arguments and environment. Only host names, ports and directories are replaced, so that three nodes fit on loopback.
 */
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { HttpClient } from '../../../src/testing/http.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { startCluster } from '../../start-cluster.ts';
import { program, start } from '../../cli/program.ts';

const file = (name: string) => readFileSync(new URL(`../../../config/deploy/${name}`, import.meta.url), 'utf8');
const imageEnvironment = Object.fromEntries(
  [...file('Dockerfile').matchAll(/^ENV (\w+)=(.*)$/gm)].map(([, name, value]) => [name!, value!]),
);

interface Deployed {
  /** The name under which the platform makes this node reachable. */
  host: string;
  /** The directory that the platform keeps across restarts. */
  volume: string;
  /** Where the platform puts the node's directory from `flotilla init`, and that directory's name. */
  files: { path: string; nodeId: string };
  words: string[];
  environment: Record<string, string>;
  probes?: string[];
  healthCheck?: string[];
}

function compose(): Deployed[] {
  const { services } = parse(file('compose.yaml'), { merge: true }) as {
    services: Record<
      string,
      { command: string[]; environment: object; volumes: [string, string]; healthcheck: { test: string[] } }
    >;
  };
  return Object.entries(services).map(([host, service]) => ({
    host,
    volume: service.volumes[0].split(':')[1]!,
    files: { path: service.volumes[1].split(':')[1]!, nodeId: /cluster\/(\w+):/.exec(service.volumes[1])![1]! },
    words: service.command,
    environment: { ...imageEnvironment, ...service.environment },
    healthCheck: service.healthcheck.test.slice(1),
  }));
}

type Container = Record<
  `${'startup' | 'liveness' | 'readiness'}Probe`,
  { httpGet: { path: string; scheme: string } }
> & {
  args: string[];
  env: { name: string; value?: string; valueFrom: { fieldRef: { fieldPath: string } } }[];
  volumeMounts: { name: string; mountPath: string }[];
};

function kubernetes(): Deployed[] {
  const statefulSet = parseAllDocuments(file('kubernetes.yaml')).find(
    (document) => document.get('kind') === 'StatefulSet',
  );
  const { metadata, spec } = statefulSet!.toJS() as {
    metadata: { name: string };
    spec: {
      replicas: number;
      serviceName: string;
      template: { spec: { containers: [Container]; volumes: { name: string; secret: { secretName: string } }[] } };
    };
  };
  const [{ args, env, volumeMounts, startupProbe, livenessProbe, readinessProbe }] = spec.template.spec.containers;
  return Array.from({ length: spec.replicas }, (_, ordinal) => {
    const pod = `${metadata.name}-${ordinal}`;
    const fields: Record<string, string> = {
      'metadata.name': pod,
      'spec.nodeName': `machine-${ordinal}`,
      "metadata.labels['topology.kubernetes.io/zone']": `zone-${ordinal}`,
    };
    const environment = { ...imageEnvironment };
    for (const { name, value, valueFrom } of env) environment[name] = value ?? fields[valueFrom.fieldRef.fieldPath]!;
    const probes = [startupProbe, livenessProbe, readinessProbe].map(({ httpGet }) => httpGet);
    expect(probes.map(({ scheme }) => scheme)).toEqual(['HTTPS', 'HTTPS', 'HTTPS']);
    const mountOf = (volume?: string) => volumeMounts.find(({ name }) => name === volume)!.mountPath;
    const secretVolume = spec.template.spec.volumes.find(({ secret }) => secret.secretName === pod);
    return {
      host: `${pod}.${spec.serviceName}.default.svc`,
      volume: mountOf('data'),
      files: { path: mountOf(secretVolume?.name), nodeId: pod },
      words: args.map((word) => word.replaceAll(/\$\((\w+)\)/g, (_, name: string) => environment[name]!)),
      environment,
      probes: probes.map(({ path }) => path),
    };
  });
}

function systemd(): Deployed[] {
  return ['n1', 'n2', 'n3'].map((instance) => {
    const unit = file('flotilla@.service').replaceAll('%i', instance);
    return {
      host: `${instance}.example.com`,
      volume: `/var/lib/${/^StateDirectory=(.*)$/m.exec(unit)![1]!}`,
      files: { path: `/etc/flotilla/${instance}`, nodeId: instance },
      words: /^ExecStart=flotilla (.*)$/m.exec(unit)![1]!.split(' '),
      environment: {},
    };
  });
}

const platforms = [
  ['compose.yaml', compose],
  ['kubernetes.yaml', kubernetes],
  ['flotilla@.service', systemd],
] as const;

/** Runs the commands in the file's header up to `flotilla init`, and returns the directory that it created. */
function init(name: string, moreFlags = ''): string {
  const cwd = mkdtempSync(join(tmpdir(), 'flotilla-deploy-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const [header] = /^(#   .*\n)*#   flotilla init .*/m.exec(file(name))!;
  const script = `flotilla() { "$NODE" "$PROGRAM" "$@"; }\n${header.replaceAll(/^#/gm, '')} ${moreFlags}`;
  execFileSync('sh', ['-ec', script], { cwd, env: { NODE: process.execPath, PROGRAM: program } });
  return join(cwd, 'cluster');
}

test.each(platforms)('%s: the cluster starts, serves and stops', async (name, read) => {
  const root = init(name, read === systemd ? '--alt-names localhost' : '');
  const [ca, token] = ['ca.pem', 'admin.token'].map((name) => readFileSync(join(root, name), 'utf8').trim());
  const client = new HttpClient({ ca, token });
  onTestFinished(() => client.close());
  const deployed = read();
  const ports = await freePorts(2 * deployed.length);
  const portOf = (index: number, port: string) => ports[2 * index + Number(port === '7101')]!;

  const nodes = deployed.map((node, index) => {
    const [volume, files] = [join(root, `volume-${index}`), join(root, node.files.nodeId)];
    const localize = (text: string) =>
      text
        .replaceAll(/([a-z][\w.-]*):(7[01]01)\b/g, (_, host: string, port: string) => {
          const owner = host === 'localhost' ? index : deployed.findIndex((other) => other.host === host);
          expect(owner, `${host} names a node`).not.toBe(-1);
          return `localhost:${portOf(owner, port)}`;
        })
        .replaceAll(/\b7[01]01\b/g, (port) => String(portOf(index, port)))
        .replaceAll('0.0.0.0', '127.0.0.1')
        .replace(`${node.volume}/`, `${volume}/`)
        .replaceAll(node.files.path, files);
    const local = JSON.parse(localize(JSON.stringify(node))) as Deployed;
    expect([...local.words, ...Object.values(local.environment)]).toContain(`${volume}/data`);
    const config = join(files, 'config.json');
    writeFileSync(config, localize(readFileSync(config, 'utf8')));
    const running = start(local.words, { environment: local.environment });
    onTestFinished(async () => {
      running.child.kill('SIGKILL');
      await running.finished;
    });
    return { ...local, running, dataDir: `${volume}/data`, url: `https://localhost:${portOf(index, '7001')}` };
  });

  expect(file(name)).toContain('flotilla bootstrap');
  const { dataDir, environment } = nodes[0]!;
  const bootstrap = start(['bootstrap', ...(read === systemd ? ['--data', dataDir] : [])], { environment });
  expect(await bootstrap.finished).toMatchObject({ code: 0, stderr: '' });
  await Promise.all(nodes.map(({ running }) => running.prints(/^ready /)));
  const put = await client.request('PUT', `${nodes[0]!.url}/v1/kv/hello`, { body: 'world', redirectsMax: 1 });
  expect(put.status).toBe(201);
  for (const { url, probes = ['/readyz'], healthCheck } of nodes) {
    const anonymous = async (path: string) => (await client.request('GET', url + path, { token: null })).status;
    expect((await client.request('GET', `${url}/v1/kv/hello`, { redirectsMax: 1 })).text()).toBe('world');
    expect(await anonymous('/v1/kv/hello')).toBe(401);
    for (const path of probes) await expect.poll(() => anonymous(path)).toBe(200);
    if (healthCheck !== undefined) execFileSync(healthCheck[0]!, healthCheck.slice(1));
  }
  if (read === kubernetes) {
    const members = async () => (await client.request('GET', `${nodes[0]!.url}/v1/cluster`)).json();
    const labelled = deployed.map((_, ordinal) => ({
      labels: { host: `machine-${ordinal}`, zone: `zone-${ordinal}` },
    }));
    await expect.poll(members, { timeout: 30_000 }).toMatchObject({ nodes: labelled });
  }
  nodes[0]!.running.child.kill('SIGTERM');
  expect((await nodes[0]!.running.finished).code).toBe(0);
});

test.each(platforms)('%s: the configuration and certificate fit the real addresses', async (name, read) => {
  const { words, environment, host, files } = read()[0]!;
  const directory = join(init(name), files.nodeId);
  const flags = words.slice(1).map((word) => word.replace(files.path, directory));
  const { code, stdout } = await start(['config', ...flags], { environment }).finished;
  expect(code).toBe(0);
  expect(/^peer\.advertise +"(.*?)"/m.exec(stdout)?.[1]).toBe(`${host}:7101`);
  expect(stdout).toMatch(/^insecure +false/m);
  expect(new X509Certificate(readFileSync(join(directory, 'cert.pem'))).checkHost(host)).toBe(host);
});

test('alerts and dashboard use only metrics that a monitor token can scrape', async () => {
  const cluster = await startCluster({ nodes: 1, partitions: 1, secure: true });
  onTestFinished(() => cluster.close());
  const created = await cluster.request('POST', '/v1/auth/tokens', {
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify({ name: 'prometheus', roles: ['monitor'] }),
  });
  const { token } = created.json() as { token: string };
  const exported = new Set((await cluster.request('GET', '/metrics', { token })).text().match(/\w+/g));
  const used = (file('prometheus-alerts.yaml') + file('grafana-dashboard.json')).match(/\b(flotilla|process)_\w+/g)!;
  expect(used.length).toBeGreaterThan(20);
  expect(used.filter((name) => !exported.has(name))).toEqual([]);
});
