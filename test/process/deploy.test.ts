/**
 * Starts a cluster with the arguments and environment of each file in `config/deploy`. Only host names, ports and
 * directories are replaced, so that three nodes fit on the loopback address.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { startCluster } from '../../src/testing/cluster.ts';
import { freePorts } from '../../src/testing/ports.ts';
import { start } from '../cli/program.ts';

const file = (name: string) => readFileSync(new URL(`../../config/deploy/${name}`, import.meta.url), 'utf8');
const imageEnvironment = Object.fromEntries(
  [...file('Dockerfile').matchAll(/^ENV (\w+)=(.*)$/gm)].map(([, name, value]) => [name!, value!]),
);

interface Deployed {
  /** The name under which the platform makes this node reachable. */
  host: string;
  /** The directory that the platform keeps across restarts. */
  volume: string;
  words: string[];
  environment: Record<string, string>;
  probes?: string[];
  healthCheck?: string[];
}

function compose(): Deployed[] {
  const { services } = parse(file('compose.yaml'), { merge: true }) as {
    services: Record<
      string,
      { command: string[]; environment: object; volumes: [string]; healthcheck: { test: string[] } }
    >;
  };
  return Object.entries(services).map(([host, service]) => ({
    host,
    volume: service.volumes[0].split(':')[1]!,
    words: service.command,
    environment: { ...imageEnvironment, ...service.environment },
    healthCheck: service.healthcheck.test.slice(1),
  }));
}

type Container = Record<`${'startup' | 'liveness' | 'readiness'}Probe`, { httpGet: { path: string } }> & {
  args: string[];
  env: { name: string; value?: string; valueFrom: { fieldRef: { fieldPath: string } } }[];
  volumeMounts: [{ mountPath: string }];
};

function kubernetes(): Deployed[] {
  const statefulSet = parseAllDocuments(file('kubernetes.yaml')).find(
    (document) => document.get('kind') === 'StatefulSet',
  );
  const { metadata, spec } = statefulSet!.toJS() as {
    metadata: { name: string };
    spec: { replicas: number; serviceName: string; template: { spec: { containers: [Container] } } };
  };
  const [{ args, env, volumeMounts, startupProbe, livenessProbe, readinessProbe }] = spec.template.spec.containers;
  return Array.from({ length: spec.replicas }, (_, ordinal) => {
    const pod = `${metadata.name}-${ordinal}`;
    const fields: Record<string, string> = { 'metadata.name': pod, 'metadata.namespace': 'team' };
    const environment = { ...imageEnvironment };
    for (const { name, value, valueFrom } of env) {
      environment[name] =
        value?.replaceAll(/\$\((\w+)\)/g, (_, other: string) => environment[other]!) ??
        fields[valueFrom.fieldRef.fieldPath]!;
    }
    const probes = [startupProbe, livenessProbe, readinessProbe].map(({ httpGet }) => httpGet.path);
    return {
      host: `${pod}.${spec.serviceName}.team.svc`,
      volume: volumeMounts[0].mountPath,
      words: args,
      environment,
      probes,
    };
  });
}

function systemd(): Deployed[] {
  return ['n1', 'n2', 'n3'].map((instance) => {
    const unit = file('flotilla@.service').replaceAll('%i', instance);
    return {
      host: `${instance}.example.com`,
      volume: `/var/lib/${/^StateDirectory=(.*)$/m.exec(unit)![1]!}`,
      words: /^ExecStart=flotilla (.*)$/m.exec(unit)![1]!.split(' '),
      environment: {},
    };
  });
}

test.each(Object.entries({ compose, kubernetes, systemd }))(
  '%s: the cluster starts, serves and stops',
  async (_, read) => {
    const root = mkdtempSync(join(tmpdir(), 'flotilla-deploy-'));
    onTestFinished(() => rmSync(root, { recursive: true }));
    const deployed = read();
    const ports = await freePorts(2 * deployed.length);
    const portOf = (index: number, port: string) => ports[2 * index + Number(port === '7101')]!;

    const nodes = deployed.map((node, index) => {
      const directory = join(root, String(index));
      const localize = (text: string) =>
        text
          .replaceAll(/([a-z][\w.-]*):(7[01]01)\b/g, (_, host: string, port: string) => {
            const owner = deployed.findIndex((other) => other.host === host);
            expect(owner, `${host} names a node`).not.toBe(-1);
            return `localhost:${portOf(owner, port)}`;
          })
          .replaceAll(/\b7[01]01\b/g, (port) => String(portOf(index, port)))
          .replaceAll('0.0.0.0', '127.0.0.1')
          .replace(`${node.volume}/`, `${directory}/`)
          .replace('/etc/flotilla', directory);
      const local = JSON.parse(localize(JSON.stringify(node))) as Deployed;
      expect([...local.words, ...Object.values(local.environment)]).toContain(`${directory}/data`);
      mkdirSync(directory);
      if (read === systemd) writeFileSync(join(directory, 'cluster.json'), localize(file('cluster.json')));
      const running = start(local.words, { environment: local.environment });
      onTestFinished(async () => {
        running.child.kill('SIGKILL');
        await running.finished;
      });
      return { ...local, running, url: `http://127.0.0.1:${portOf(index, '7001')}` };
    });

    await Promise.all(nodes.map(({ running }) => running.prints(/^ready /)));
    expect((await fetch(`${nodes[0]!.url}/v1/kv/hello`, { method: 'PUT', body: 'world' })).status).toBe(201);
    for (const { url, probes = ['/readyz'], healthCheck } of nodes) {
      expect(await (await fetch(`${url}/v1/kv/hello`)).text()).toBe('world');
      for (const path of probes) await expect.poll(async () => (await fetch(url + path)).status).toBe(200);
      if (healthCheck !== undefined) execFileSync(healthCheck[0]!, healthCheck.slice(1));
    }
    nodes[0]!.running.child.kill('SIGTERM');
    expect((await nodes[0]!.running.finished).code).toBe(0);
  },
);

test.each(Object.entries({ compose, kubernetes, systemd }))(
  '%s: the real addresses are a valid configuration',
  async (_, read) => {
    const { words, environment, host } = read()[0]!;
    const flags = words.slice(1).map((word) => word.replace('/etc/flotilla', 'config/deploy'));
    const { code, stdout } = await start(['config', ...flags], { environment }).finished;
    expect(code).toBe(0);
    expect(/^peer\.advertise +"(.*?)"/m.exec(stdout)?.[1]).toBe(`${host}:7101`);
  },
);

test('alerts and dashboard use only metrics that a node exports', async () => {
  const cluster = await startCluster({ nodes: 1 });
  onTestFinished(() => cluster.close());
  const exported = new Set((await cluster.request('GET', '/metrics')).text().match(/\w+/g));
  const used = (file('prometheus-alerts.yaml') + file('grafana-dashboard.json')).match(/\b(flotilla|process)_\w+/g)!;
  expect(used.length).toBeGreaterThan(20);
  expect(used.filter((name) => !exported.has(name))).toEqual([]);
});
