/** What a real control plane makes of the chart and the manifests. No pod runs: `routine-work.soak.test.ts` does that. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { releasesFrom } from '../../release/support/builds.js';
import { ControlPlane, hasKubernetes } from './support/control-plane.ts';
import { machine, storageClass, volumes, type Pod } from './support/objects.ts';

const patience = { timeout: 240_000, interval: 500 };
const manifests = ['kubernetes', 'kubernetes-archive', 'kubernetes-backup'].map((name) => `config/deploy/${name}.yaml`);
let plane: ControlPlane;

const podsIn = async (namespace: string) =>
  (await plane.api<{ items: Pod[] }>('GET', `/namespaces/${namespace}/pods`))!.items;

async function createRestricted(name: string): Promise<void> {
  await plane.api('POST', '/namespaces', {
    metadata: { name, labels: { 'pod-security.kubernetes.io/enforce': 'restricted' } },
  });
}

describe.skipIf(!hasKubernetes)('on three machines without zones', () => {
  beforeAll(async () => {
    plane = new ControlPlane();
    await plane.start();
    await plane.create([storageClass, ...['m1', 'm2', 'm3'].map((name) => machine(name)), ...volumes(12)]);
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

  test('the chart applies with every option, and all its pods are admitted as "restricted"', async () => {
    await createRestricted('all');
    await plane.run('kubectl apply -f test/process/kubernetes/support/monitoring-kinds.yaml');
    await plane.run('kubectl wait --for condition=established --timeout 4m crd --all');
    const rendered = await plane.run('helm template db config/deploy/helm -n all -f test/deploy/all-values.yaml');
    expect(await plane.run('kubectl -n all apply --warnings-as-errors -f -', rendered)).toContain('prometheusrule');
    await plane.run('kubectl -n all create job now --from cronjob/db-backup');
    const kinds = async () => (await podsIn('all')).map(({ metadata }) => metadata.labels['app.kubernetes.io/name']);
    await expect.poll(kinds, patience).toEqual(['db', 'db', 'db', 'db', 'db', 'db-archive', 'db-backup']);
  });

  test.each(releasesFrom('bb443d0b'))('the manifests apply over those of %s, with the same objects', async (commit) => {
    await createRestricted(commit);
    const apply = async (file: string, input?: string) =>
      (await plane.run(`kubectl -n ${commit} apply -o name -f ${file}`, input)).split('\n').sort();
    for (const file of manifests) {
      const before = await apply('-', await plane.run(`git show ${commit}:${file}`));
      expect(await apply(file)).toEqual(before);
    }
  });
});
