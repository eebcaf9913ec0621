/** What the chart makes of its values, without a cluster. */
import { cpSync, rmSync } from 'node:fs';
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
      const values = '--set=db.image.tag=same,db.backup.enabled=true,db.fullnameOverride=live';
      const renderWith = (dependency: string) => render(['live', shopChart(dependency, { names: ['db'] }), values]);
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
    ['image: { pullSecrets: [{ name: a }, a] }', 'image: { pullSecrets: [a] }'],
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
    const flotilla = { nameOverride: 'db', podSecurityContext: { fsGroup: '' }, resources: { limits: { memory: '' } } };
    const { spec } = nodePod(['shop', shopChart(chart, { values: { flotilla } })]);
    expect(spec).toHaveProperty('securityContext.runAsNonRoot', true);
    expect(spec).not.toHaveProperty('securityContext.fsGroup');
    expect(spec).not.toHaveProperty('containers.0.resources.limits.memory');
  });

  describe('as a dependency of the chart shop', () => {
    const renderShop = (words: string) => render([...words.split(' '), shopChart(chart, { names: ['db'] })]);

    test.each([
      ['shop', 'shop'],
      ['live', 'live'],
      ['shop-db --set=db.nameOverride=db', 'shop-db'],
      ['live --set=db.nameOverride=shop', 'live-shop'],
    ])('the release %s is refused, and fullnameOverride=%s keeps its name', (words, name) => {
      expect(() => renderShop(words)).toThrow(`set db.fullnameOverride=${name} `);
      expect(ofKind(renderShop(`${words} --set=db.fullnameOverride=${name}`), 'StatefulSet').metadata.name).toBe(name);
    });

    test('a nameOverride that gives a name of its own is enough', () => {
      expect(ofKind(renderShop('shop --set=db.nameOverride=db'), 'StatefulSet').metadata.name).toBe('shop-db');
    });

    test('the refusal names the whole path of a nested dependency', () => {
      const parent = shopChart(chart, { names: [] });
      rmSync(join(parent, 'charts/flotilla'), { recursive: true });
      cpSync(shopChart(chart, { names: ['db'] }), join(parent, 'charts/shop'), { recursive: true });
      expect(() => render(['live', parent])).toThrow('set shop.db.fullnameOverride=live ');
    });
  });

  describe('under Karpenter', () => {
    const words = ['db', chart, '--api-versions=karpenter.sh/v1'];

    test.each(['{}', 'stopTimeoutSeconds: 86400'])('the values %s are refused', (values) => {
      expect(() => render(words, values)).toThrow(/stopTimeoutSeconds=3600.*allowLongStopTimeout=true/s);
    });

    test.each([
      ['stopTimeoutSeconds: 3600', 3600],
      ['allowLongStopTimeout: true', 604_800],
    ])('%s is accepted', (values, seconds) => {
      expect(nodePod(words, values).spec).toHaveProperty('terminationGracePeriodSeconds', seconds);
    });
  });

  test.each(['1.10', '0.9', '1.0', '1234e56'])(
    'the unquoted tag %s, which YAML may have changed, is refused',
    (tag) => {
      expect(() => render(['db', chart], `image: { tag: ${tag} }`)).toThrow('Quote it');
    },
  );

  test('an unquoted tag that is a date is used as it is', () => {
    expect(nodePod(['db', chart], 'image: { tag: 20270104 }').spec.containers[0].image).toBe('flotilla:20270104');
  });

  describe('an entry that the chart also sets', () => {
    test.each([
      'extraEnv: { FLOTILLA_LABELS_ZONE: a }',
      'extraEnv: [{ name: FLOTILLA_LABELS_ZONE, value: b }, { name: FLOTILLA_LABELS_ZONE, value: a }]',
    ])('is replaced by %s', (values) => {
      const [{ env }] = nodePod(['db', chart], values).spec.containers;
      expect(env.filter(({ name }) => name === 'FLOTILLA_LABELS_ZONE')).toEqual([
        { name: 'FLOTILLA_LABELS_ZONE', value: 'a' },
      ]);
    });

    test('is replaced by a volume of its name, and by a mount at its path', () => {
      const volume = { name: 'db-0', secret: { secretName: 'other' } };
      const mount = { name: 'db-0', mountPath: '/etc/flotilla/db-1/' };
      const { spec } = nodePod(['db', chart], JSON.stringify({ extraVolumes: [volume], extraVolumeMounts: [mount] }));
      expect(spec.volumes.filter(({ name }) => name === 'db-0')).toEqual([volume]);
      expect(spec.containers[0].volumeMounts.filter(({ mountPath }) => mountPath.includes('db-1'))).toEqual([mount]);
    });

    test("is replaced by an annotation of the backups' claim", () => {
      const values = 'backup: { enabled: true, storage: { annotations: { helm.sh/resource-policy: delete } } }';
      const { annotations } = ofKind(render(['db', chart], values), 'PersistentVolumeClaim').metadata;
      expect(annotations).toEqual({ 'helm.sh/resource-policy': 'delete' });
    });

    test('is accepted if the chart depends on it and it has the same value', () => {
      const values = `
        settings: { http: { port: 7001 } }
        extraEnv:
          - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
          - { name: FLOTILLA_PEER_PORT, value: 7101 }
          - { name: LOG, value: $(POD).log }`;
      const names = nodePod(['db', chart], values).spec.containers[0].env.map(({ name }) => name);
      expect(names.filter((name) => name === 'POD' || name === 'LOG')).toEqual(['POD', 'LOG']);
    });
  });

  test('every port of a Service declares TLS, and keeps its name', () => {
    expect(render(['db', chart]).filter(({ kind }) => kind === 'Service')).toMatchObject([
      { spec: { ports: [{ name: 'http', appProtocol: 'https' }] } },
      {
        spec: {
          ports: [
            { name: 'http', appProtocol: 'https' },
            { name: 'peer', appProtocol: 'tls' },
          ],
        },
      },
    ]);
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
