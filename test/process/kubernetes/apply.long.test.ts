/** What a real control plane makes of the chart and the manifests. No pod runs: `routine-work.soak.test.ts` does that. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { addedValues, allValues, chart, releasedChart, shopChart } from '../../deploy/support/charts.ts';
import { newestRelease } from '../../release/support/builds.js';
import { ControlPlane, hasKubernetes } from './support/control-plane.ts';
import { machine, storageClass, volumes, type Pod } from './support/objects.ts';

const patience = { timeout: 240_000, interval: 500 };
const manifests = ['kubernetes', 'kubernetes-archive', 'kubernetes-backup'].map((name) => `config/deploy/${name}.yaml`);
let plane: ControlPlane;

interface Stored {
  metadata: { uid: string };
  spec: Record<string, unknown>;
}

const podsIn = async (namespace: string) =>
  (await plane.api<{ items: Pod[] }>('GET', `/namespaces/${namespace}/pods`))!.items;

/** The pods that a selector matches and that are not deleted, without the random part of their names. */
async function selected(namespace: string, object: string, path: string): Promise<string[]> {
  const text = await plane.run(`kubectl -n ${namespace} get ${object} -o jsonpath={.spec.${path}}`);
  const labels = Object.entries(JSON.parse(text) as Record<string, string>);
  return (await podsIn(namespace))
    .filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    .filter(({ metadata }) => labels.every(([key, value]) => metadata.labels[key] === value))
    .map(({ metadata }) => metadata.name.replace(/-\w+-\w{5}$/, ''));
}

/** What an upgrade must keep: the objects themselves, including the claims, and the fields that cannot change. */
async function identitiesIn(namespace: string, kinds = 'statefulsets,services,pvc'): Promise<object[]> {
  const list = async (listed: string) =>
    (JSON.parse(await plane.run(`kubectl -n ${namespace} get ${listed} -o json`)) as { items: Stored[] }).items;
  await expect.poll(() => list('pvc'), patience).toHaveLength(3);
  const fields = ['selector', 'serviceName', 'podManagementPolicy', 'volumeClaimTemplates', 'clusterIPs'];
  return (await list(kinds)).map(({ metadata, spec }) => ({
    uid: metadata.uid,
    ...Object.fromEntries(fields.map((field) => [field, spec[field]])),
  }));
}

async function createRestricted(name: string): Promise<void> {
  await plane.api('POST', '/namespaces', {
    metadata: { name, labels: { 'pod-security.kubernetes.io/enforce': 'restricted' } },
  });
}

describe.skipIf(!hasKubernetes)('on three machines without zones', () => {
  beforeAll(async () => {
    plane = new ControlPlane();
    await plane.start();
    await plane.create([storageClass, ...['m1', 'm2', 'm3'].map((name) => machine(name)), ...volumes(64)]);
  });
  afterAll(() => plane.close());

  test('the pod of a drained machine stays pending rather than join another', async () => {
    await plane.run('helm install flotilla config/deploy/helm');
    const placed = async () =>
      (await podsIn('default')).map(({ spec, status }) => spec.nodeName ?? status.conditions?.[0]?.reason);
    await expect.poll(async () => new Set(await placed()), patience).toEqual(new Set(['m1', 'm2', 'm3']));
    const [drained, ...others] = await placed();
    // The controller that taints a cordoned machine does not run.
    await plane.run(`kubectl taint node ${drained} node.kubernetes.io/unschedulable:NoSchedule`);
    await plane.run('kubectl delete pod flotilla-0 --force');
    await expect.poll(placed, patience).toEqual(['Unschedulable', ...others]);
    await plane.run(`kubectl taint node ${drained} node.kubernetes.io/unschedulable-`);
    await expect.poll(placed, patience).toEqual([drained, ...others]);
  });

  test('pods that lack machines get one when oneNodePerMachine is turned off, as the notes say', async () => {
    const oneMachine = 'nodeSelector.kubernetes\\.io/hostname=m1';
    await plane.run(`helm -n few install db ${chart} --create-namespace --set ${oneMachine}`);
    const placed = async () =>
      (await podsIn('few')).map(({ spec, status }) => spec.nodeName ?? status.conditions?.[0]?.reason).sort();
    await expect.poll(placed, patience).toEqual(['Unschedulable', 'Unschedulable', 'm1']);
    const notes = await plane.run(`helm -n few upgrade db ${chart} --reuse-values --set oneNodePerMachine=false`);
    await plane.run('kubectl -n few wait statefulset/db --for jsonpath={.status.observedGeneration}=2 --timeout 4m');
    await plane.run(`${/kubectl .* delete .*/.exec(notes)![0]} --wait=false`);
    await expect.poll(placed, patience).toEqual(['m1', 'm1', 'm1']);
  });

  test('the chart applies with every option, and all its pods are admitted as "restricted"', async () => {
    await createRestricted('all');
    await plane.run('kubectl apply -f test/process/kubernetes/support/monitoring-kinds.yaml');
    await plane.run('kubectl wait --for condition=established --timeout 4m crd --all');
    const name = 'a'.repeat(52);
    const rendered = await plane.run(`helm template ${name} ${chart} -n all ${allValues} ${addedValues}`);
    const applied = await plane.run('kubectl -n all apply --warnings-as-errors -o name -f -', rendered);
    expect(applied).toContain('prometheusrule');
    await plane.run(`kubectl -n all create job now --from ${/^cronjob.*/m.exec(applied)![0]}`);
    const components = async () =>
      (await podsIn('all'))
        .map(({ metadata }) => metadata.labels['app.kubernetes.io/component'])
        .sort()
        .join(' ');
    await expect.poll(components, patience).toBe('archive backup backup node node node node node');
  });

  test('as a dependency with an override, the chart and the application select only their own pods', async () => {
    const values = {
      db: { enabled: true, fullnameOverride: 'store' },
      cache: { enabled: true, nameOverride: 'cache' },
      unused: { enabled: false },
    };
    await plane.run(
      `helm -n shop install shop ${shopChart(chart, { names: Object.keys(values), values })} --create-namespace`,
    );
    await expect.poll(() => podsIn('shop'), patience).toHaveLength(7);
    expect(await selected('shop', 'service/shop', 'selector')).toEqual(['shop']);
    for (const name of ['store', 'shop-cache']) {
      const nodes = [`${name}-0`, `${name}-1`, `${name}-2`];
      expect(await selected('shop', `service/${name}`, 'selector')).toEqual(nodes);
      expect(await selected('shop', `pdb/${name}`, 'selector.matchLabels')).toEqual(nodes);
      expect(await selected('shop', `networkpolicy/${name}`, 'podSelector.matchLabels')).toEqual(nodes);
    }
  });

  test('a released dependency that has the name of the application upgrades, and is not renamed by mistake', async () => {
    await plane.run(
      `helm -n same install shop ${shopChart(releasedChart())} --create-namespace --set flotilla.fullnameOverride=shop`,
    );
    const upgrade = `helm -n same upgrade shop ${shopChart(chart)}`;
    // Both charts define the Service, and either may be applied last.
    const identities = () => identitiesIn('same', 'statefulsets,pvc');
    const before = await identities();
    await expect(plane.run(`${upgrade} --reset-values`)).rejects.toThrow('set flotilla.fullnameOverride=shop ');
    await plane.run(`${upgrade} --set flotilla.fullnameOverride=shop`);
    expect(await identities()).toEqual(before);
    await plane.run('kubectl -n same wait statefulset/shop --for jsonpath={.status.observedGeneration}=2 --timeout 4m');
    // No kubelet ends the pod that the rollout replaces.
    await plane.run('kubectl -n same delete pod shop-2 --force --ignore-not-found');
    const labelled = async () => (await podsIn('same')).map(({ metadata }) => metadata.labels);
    await expect
      .poll(labelled, patience)
      .toContainEqual(expect.objectContaining({ 'app.kubernetes.io/component': 'node' }));
    await expect.poll(() => selected('same', 'deployment/shop', 'selector.matchLabels'), patience).toEqual(['shop']);

    const rename = `${upgrade} --set flotilla.fullnameOverride=store`;
    await expect(plane.run(rename)).rejects.toThrow('The cluster shop cannot be renamed to store');
    // The way out that keeps the data: the application takes another name.
    await plane.run(`${upgrade} --set nameOverride=web,flotilla.fullnameOverride=shop`);
    await expect
      .poll(() => selected('same', 'service/shop', 'selector'), patience)
      .toEqual(['shop-0', 'shop-1', 'shop-2']);
    expect(await plane.run('kubectl -n same get service shop -o jsonpath={..port}')).toBe('7001');
    await plane.run('kubectl -n same create secret generic store-0');
    await plane.run(rename);
    const forgetting = plane.run(`${upgrade} --reset-values`);
    await expect(forgetting).rejects.toThrow('The cluster store cannot be renamed to shop');
  });

  test.each([
    ['server', 'true'],
    ['client', 'false'],
  ])(
    'a release of the released chart upgrades and rolls back with its volumes, applied by the %s',
    async (name, flag) => {
      const helm = (words: string) => plane.run(`helm -n ${name} ${words} --server-side=${flag}`);
      const read = (object: string, path: string) =>
        plane.run(`kubectl -n ${name} get ${object} -o jsonpath={${path}}`);
      const zone = () => read('statefulset/db', '..env[?(@.name=="FLOTILLA_LABELS_ZONE")]');
      await helm(`install db ${releasedChart()} --create-namespace --set service.type=NodePort`);
      const before = await identitiesIn(name);
      const zoneBefore = await zone();

      await helm(`upgrade db ${chart} --reuse-values --set extraEnv.FLOTILLA_LABELS_ZONE=a`);
      expect(await identitiesIn(name)).toEqual(before);
      expect(JSON.parse(await zone())).toEqual({ name: 'FLOTILLA_LABELS_ZONE', value: 'a' });
      expect(await read('services', '..appProtocol')).toBe('https https tls');

      await helm('rollback db');
      expect(await identitiesIn(name)).toEqual(before);
      expect(await zone()).toBe(zoneBefore);
    },
  );

  test('an upgrade removes no node that has not been drained', async () => {
    await plane.run(`helm -n shrink install db ${chart} --create-namespace --set nodes=5`);
    await expect.poll(() => podsIn('shrink'), patience).toHaveLength(5);
    const report = (status: string) =>
      plane.api('PATCH', '/namespaces/shrink/pods/db-4/status', {
        status: { conditions: [{ type: 'Ready', status }] },
      });
    await report('True');
    const forgetting = `helm -n shrink upgrade db ${chart} --set image.tag=new`;
    await expect(plane.run(forgetting)).rejects.toThrow(/set nodes=5.*flotilla node drain db-4 --wait/s);
    // A drained node fails its readiness probe.
    await report('False');
    await plane.run(forgetting);
  });

  test('the claim for backups is bound before the first backup, by a Job that a later upgrade removes', async () => {
    const upgrade = `helm -n backup upgrade --install db ${chart} --create-namespace --set backup.enabled=true`;
    // The first Job cannot be scheduled, and Kubernetes would refuse to change it.
    await plane.run(`${upgrade},nodeSelector.pool=none`);
    await plane.run(upgrade);
    await plane.run('kubectl -n backup wait pvc/db-backup --for jsonpath={.status.phase}=Bound --timeout 4m');
    await plane.run(upgrade);
    expect(await plane.run('kubectl -n backup get jobs -o name')).toBe('');
  });

  test('an upgrade from the released chart with --reuse-values, which lacks the new defaults, gives the same objects', async () => {
    const values = '--set backup.enabled=true,archive.enabled=true,archive.url=s3://backups';
    await plane.run(`helm -n reuse install db ${releasedChart()} --create-namespace ${values}`);
    await plane.run('kubectl -n reuse create job now --from cronjob/db-backup');
    await plane.run('kubectl -n reuse wait pvc/db-backup --for jsonpath={.status.phase}=Bound --timeout 4m');
    const manifestAfter = async (flag: string) => {
      await plane.run(`helm -n reuse upgrade db ${chart} ${flag}`);
      return plane.run('helm -n reuse get manifest db');
    };
    expect(await manifestAfter('--reuse-values')).toBe(await manifestAfter('--reset-then-reuse-values'));
  });

  test('the manifests apply over the released ones, with the same objects', async () => {
    await createRestricted('released');
    const apply = async (file: string, input?: string) =>
      (await plane.run(`kubectl -n released apply -o name -f ${file}`, input)).split('\n').sort();
    for (const file of manifests) {
      const before = await apply('-', await plane.run(`git show ${newestRelease}:${file}`));
      expect(await apply(file)).toEqual(before);
    }
  });
});
