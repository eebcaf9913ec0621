/** What the chart makes of its values, without a cluster. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { version } from '../../src/base/version.ts';
import {
  addedValues,
  allValues,
  chart,
  hasHelm,
  ofKind,
  podsOf,
  releasedChart,
  render,
  shopChart,
  type Rendered,
} from './support/charts.ts';

const nodePod = (words: string[], values = '') => ofKind(render(words, values), 'StatefulSet').spec.template!;
const idOf = ({ kind, metadata }: Rendered) => `${kind}/${metadata.name}`;

describe.skipIf(!hasHelm)('with Helm', () => {
  describe('the values of the released chart', () => {
    /** The version of a chart is in its labels, and in the hash that names a Job. */
    function releasedAtThisVersion(): string {
      const directory = releasedChart();
      cpSync(join(chart, 'Chart.yaml'), join(directory, 'Chart.yaml'));
      return directory;
    }

    /** `stopping.long.test.ts` tests what the preStop hook does. */
    function withoutHook(object: Rendered): object {
      if (object.kind !== 'StatefulSet') return object;
      return JSON.parse(JSON.stringify(object, (key, value: unknown) => (key === 'preStop' ? {} : value))) as object;
    }

    function expectOnlyAdditions(before: Rendered[], after: Rendered[]): void {
      // The alerts have a test of their own.
      for (const old of before.filter(({ kind }) => kind !== 'PrometheusRule')) {
        const current = after.find((object) => idOf(object) === idOf(old))!;
        expect(withoutHook(current)).toMatchObject(withoutHook(old));
        expect(current.spec.selector).toEqual(old.spec.selector);
        expect(current.spec.volumeClaimTemplates).toEqual(old.spec.volumeClaimTemplates);
      }
    }

    test.each([[['--set=image.tag=same']], [[allValues]], [[allValues, addedValues]]])(
      'give the same objects with %s',
      (flags) => {
        expectOnlyAdditions(render(['db', releasedAtThisVersion(), ...flags]), render(['db', chart, ...flags]));
      },
    );

    test('give the same objects in a dependency', () => {
      const renderWith = (dependency: string) =>
        render(['live', shopChart(dependency, { names: ['db'] }), '--set=db.image.tag=same,db.backup.enabled=true']);
      expectOnlyAdditions(renderWith(releasedAtThisVersion()), renderWith(chart));
    });
  });

  test.each([
    ['fullnameOverride=store', 'store'],
    ['nameOverride=store', 'orders-store'],
  ])('with %s, only a label has the name of the release', (value, name) => {
    const named = render(['orders', chart, allValues, addedValues, `--set=${value}`]);
    // The hash in the name of the Job covers that label.
    const textOf = (objects: Rendered[]) => JSON.stringify(objects, null, 1).replace(/-bind-\w+/, '');
    expect(textOf(named).replaceAll('/instance": "orders"', `/instance": "${name}"`)).toBe(
      textOf(render([name, chart, allValues, addedValues])),
    );
  });

  test('all objects and pods have the usual labels and the common ones, but the claim template has only its own', () => {
    const objects = render(['db', chart, allValues, addedValues, `--set=image.tag=v2@sha256:${'0'.repeat(64)}`]);
    for (const { metadata } of [...objects, ...podsOf(objects)]) {
      expect(metadata).toMatchObject({
        labels: {
          'app.kubernetes.io/name': expect.stringMatching(/^db(-archive|-backup)?$/) as string,
          'app.kubernetes.io/instance': 'db',
          'app.kubernetes.io/version': 'v2',
          'cost-center': '20270104',
        },
        annotations: { owner: 'a: "b"' },
      });
    }
    const ofHelm = { 'helm.sh/chart': `flotilla-${version()}`, 'app.kubernetes.io/managed-by': 'Helm' };
    for (const { metadata } of objects) expect(metadata.labels).toMatchObject(ofHelm);
    expect(ofKind(objects, 'StatefulSet').spec.volumeClaimTemplates![0]).toHaveProperty('metadata', {
      name: 'data',
      labels: { tier: 'data' },
      annotations: { snapshots: 'true' },
    });
  });

  test('the added values extend what the chart sets', () => {
    const objects = render(['db', chart, allValues, addedValues]);
    const { metadata, spec } = ofKind(objects, 'StatefulSet').spec.template!;
    expect(metadata.labels).toMatchObject({ mesh: 'false' });
    expect(spec).toMatchObject({
      serviceAccountName: 'default',
      securityContext: { runAsNonRoot: true, runAsUser: 1000680000 },
      affinity: {
        nodeAffinity: {},
        podAntiAffinity: {
          requiredDuringSchedulingIgnoredDuringExecution: [
            { topologyKey: 'kubernetes.io/hostname' },
            { topologyKey: 'rack' },
          ],
          preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 1 }],
        },
      },
      topologySpreadConstraints: [{ topologyKey: 'rack' }],
      initContainers: [{ name: 'prepare' }],
      containers: [
        { securityContext: { capabilities: { add: ['NET_BIND_SERVICE'], drop: ['ALL'] } } },
        { name: 'agent' },
      ],
    });
    expect(spec.containers[0].env.slice(-2)).toEqual([
      { name: 'UV_THREADPOOL_SIZE', value: '8' },
      { name: 'IP', valueFrom: { fieldRef: { fieldPath: 'status.podIP' } } },
    ]);
    expect(spec.containers[0].volumeMounts).toContainEqual({ name: 'scratch', mountPath: '/tmp' });
    expect(spec.volumes).toContainEqual({ name: 'scratch', emptyDir: {} });
    expect(ofKind(objects, 'Service')).toMatchObject({
      metadata: { labels: { exposed: 'true' }, annotations: { internal: 'true' } },
      spec: { type: 'NodePort' },
    });
    expect(ofKind(objects, 'NetworkPolicy').spec).toHaveProperty('ingress.2.from.0.ipBlock');
    expect(podsOf([ofKind(objects, 'Deployment'), ofKind(objects, 'CronJob')])).toMatchObject([
      { metadata: { labels: { job: 'archive' }, annotations: { role: 's3' } } },
      {
        metadata: { labels: { job: 'backup' }, annotations: { role: 'none' } },
        spec: { serviceAccountName: 'default' },
      },
    ]);
  });

  test.each([
    ['image: { pullSecrets: [{ name: a }, b] }', 'image: { pullSecrets: [a, b] }'],
    [
      '{ image: { pullSecrets: a }, zones: { leaders: 1 }, networkPolicy: { clientNamespaces: web } }',
      "{ image: { pullSecrets: [a] }, zones: { leaders: ['1'] }, networkPolicy: { clientNamespaces: [web] } }",
    ],
    [
      "{ nodes: '10', stopTimeoutSeconds: '3600', backup: { enabled: 'true', keepDays: '3' } }",
      '{ nodes: 10, stopTimeoutSeconds: 3600, backup: { enabled: true, keepDays: 3 } }',
    ],
    [
      "{ oneNodePerMachine: 'false', tlsSecrets: 'false', networkPolicy: { enabled: 'false' }, backup: { enabled: 'false' } }",
      '{ oneNodePerMachine: false, networkPolicy: { enabled: false } }',
    ],
    [
      '{ podAnnotations: { scrape: true, port: 7001, gone: null }, nodeSelector: { pool: 1 }, extraEnv: { A: 1, B: false } }',
      "{ podAnnotations: { scrape: 'true', port: '7001' }, nodeSelector: { pool: '1' }, extraEnv: [{ name: A, value: '1' }, { name: B, value: 'false' }] }",
    ],
    [
      "archive: { enabled: true, url: 's3://b', args: [--rate, 2000000] }",
      "archive: { enabled: true, url: 's3://b', args: [--rate, '2000000'] }",
    ],
    [
      '{ image: { tag: null, pullPolicy: null, pullSecrets: null }, storage: { className: null }, zones: { leaders: null }, resources: { limits: { cpu: null } }, archive: null, service: null, podMonitor: null }',
      '{}',
    ],
  ])('%s is understood', (typed, plain) => {
    expect(render(['db', chart], typed)).toEqual(render(['db', chart], plain));
  });

  test.each([
    ['podSecurityContext.fsGroup=null', 'securityContext.fsGroup'],
    ['podSecurityContext.fsGroup=', 'securityContext.fsGroup'],
    ['podSecurityContext=null', 'securityContext'],
    ['podSecurityContext.enabled=false', 'securityContext'],
    ['containerSecurityContext.capabilities=null', 'containers.0.securityContext.capabilities'],
    ['resources.limits=null', 'containers.0.resources.limits'],
  ])('%s removes the default', (value, path) => {
    expect(nodePod(['db', chart]).spec).toHaveProperty(path);
    expect(nodePod(['db', chart, `--set=${value}`]).spec).not.toHaveProperty(path);
  });

  test("a parent chart's values remove a default with an empty string", () => {
    const flotilla = { podSecurityContext: { fsGroup: '' }, resources: { limits: { memory: '' } } };
    const { spec } = nodePod(['shop', shopChart(chart, { values: { flotilla } })]);
    expect(spec).toHaveProperty('securityContext.runAsNonRoot', true);
    expect(spec).not.toHaveProperty('securityContext.fsGroup');
    expect(spec).not.toHaveProperty('containers.0.resources.limits.memory');
  });

  test.each([
    ['shop', 'set db.fullnameOverride'],
    ['shop-live', 'both name their objects shop-live'],
    ['shop --set=db.nameOverride=db', undefined],
    ['shop --set=db.fullnameOverride=shop', undefined],
    ['live', undefined],
    ['live --api-versions=karpenter.sh/v1', 'such as 3600'],
    ['live --api-versions=karpenter.sh/v1 --set=db.stopTimeoutSeconds=3600', undefined],
  ])('the warning for a dependency in the release %s is: %s', (words, expected) => {
    const objects = render([...words.split(' '), shopChart(chart, { names: ['db'] })]);
    const warning = ofKind(objects, 'StatefulSet').metadata.annotations?.['flotilla/warnings'];
    expect(warning).toEqual(expected && expect.stringContaining(expected));
  });

  test.each([
    ['20270104', '20270104'],
    ['0.8', '0.8'],
    ['1.10', '1.1'],
  ])('the unquoted tag %s is used as %s, with a warning', (typed, tag) => {
    const nodes = ofKind(render(['db', chart], `image: { tag: ${typed} }`), 'StatefulSet');
    expect(nodes).toHaveProperty('spec.template.spec.containers.0.image', `flotilla:${tag}`);
    expect(nodes.metadata.annotations?.['flotilla/warnings']).toContain(`read as the number ${tag}. Quote it`);
  });

  test('a name of 53 characters is refused, unless an override replaces it', () => {
    const release = 'a'.repeat(53);
    expect(() => render([release, chart])).toThrow('Set a shorter fullnameOverride');
    expect(ofKind(render([release, chart, '--set=fullnameOverride=db']), 'StatefulSet').metadata.name).toBe('db');
  });

  test('the name of the CronJob is shortened only where Kubernetes would refuse it, and stays unique', () => {
    const nameFor = (release: string) => ofKind(render([release, chart, allValues]), 'CronJob').metadata.name;
    const longest = 'a'.repeat(45);
    expect(nameFor(longest)).toBe(`${longest}-backup`);
    expect(nameFor(`${longest}1`)).toHaveLength(52);
    expect(nameFor(`${longest}1`)).not.toBe(nameFor(`${longest}2`));
  });
});
