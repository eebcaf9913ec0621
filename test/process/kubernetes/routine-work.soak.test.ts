/** The procedures of kubernetes.md, and their mishaps, in one story. The application's writes never fail or get lost. */
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import type { StoreStatus } from '../../../src/client/connect.ts';
import { program } from '../../cli/program.ts';
import { ManualPage } from '../support/page-shell.ts';
import { hasKubernetes } from './support/control-plane.ts';
import { zoneLabel } from './support/objects.ts';
import { bootstrapStep, Site } from './support/site.ts';

const page = new ManualPage('docs/operations/kubernetes.md', { except: ['Recover from lost volumes'] });
const patience = { timeout: 240_000, interval: 1000 };
let site: Site;

const run = (script: string) => site.shell.run(script);
const podOf = (name: string) => site.machines.pods.find(({ pod }) => pod.metadata.name === name);
const uids = () => site.machines.pods.map(({ pod }) => pod.metadata.uid);
const status = async () => JSON.parse(await run('flotilla status --json')) as StoreStatus;
const upgrade = (values: string) => run(`helm upgrade flotilla config/deploy/helm --reuse-values --set ${values}`);

async function awaitHealthy(count = 3): Promise<void> {
  await run('kubectl rollout status statefulset/flotilla');
  const ready = () => site.machines.pods.map((pod) => pod.isReady && !pod.isTerminating);
  await expect.poll(ready, patience).toEqual(Array(count).fill(true));
  const states = async () => (await status()).nodes.map(({ state }) => state).filter((state) => state !== 'removed');
  await expect.poll(states, patience).toEqual(Array(count).fill('up'));
  await expect.poll(async () => (await status()).survival.nodes, patience).toBe(1);
}

async function awaitWrites(count: number): Promise<void> {
  const attempts = () => site.acknowledged.length + site.failedWrites.length;
  const goal = attempts() + count;
  await vi.waitUntil(() => attempts() >= goal, patience);
}

describe.skipIf(!hasKubernetes)('a release of the chart', { timeout: 600_000 }, () => {
  beforeAll(async () => {
    site = new Site({ 'flotilla:NEW': program });
    await site.start();
    await run(page.block('Install'));
    await run(page.block('Connect'));
  });
  afterAll(() => site.close());

  describe('under steady writes', () => {
    beforeAll(async () => {
      await vi.waitFor(status, patience);
      site.machines.fewestRunning = Infinity;
      site.startWrites();
    });
    afterAll(() => site.stopWrites());
    afterEach(async () => {
      await awaitWrites(20);
      expect(site.failedWrites).toEqual([]);
      expect(await site.lostWrites()).toEqual([]);
      expect(site.machines.fewestRunning).toBeGreaterThanOrEqual(2);
    });

    test('a drain moves a pod, and its node learns its machine and zone', async () => {
      const before = podOf('flotilla-1')!.pod.spec.nodeName;
      await run(`kubectl drain ${before}`);
      await awaitHealthy();
      await run(`kubectl uncordon ${before}`);
      const labels = site.machines.pods.map(({ pod }) => ({
        host: pod.spec.nodeName,
        zone: pod.metadata.labels[zoneLabel],
      }));
      expect(labels[1]!.host).not.toBe(before);
      await expect.poll(async () => (await status()).nodes.map((node) => node.labels), patience).toEqual(labels);
      const report = await run('flotilla doctor');
      expect(report).toMatch(/^ok +reachability +3 of 3 nodes ready/m);
      expect(report).toMatch(/^ok +zones .*a, b and c/m);
    });

    test('a rollout waits beside a pending pod', async () => {
      const zone = `-l ${zoneLabel}=${podOf('flotilla-0')!.pod.metadata.labels[zoneLabel]}`;
      await run(`kubectl drain ${zone}; kubectl rollout restart statefulset/flotilla`);
      await expect.poll(() => podOf('flotilla-2')?.isTerminating, patience).toBe(true);
      // They take longer than the default grace period.
      await awaitWrites(900);
      expect(podOf('flotilla-2')).toMatchObject({ isTerminating: true, isRunning: true });
      expect(site.logOf('flotilla-2')).toContain('flotilla-0 is down or not in sync');
      await run(`kubectl uncordon ${zone}`);
      await awaitHealthy();
    });

    test.each([
      ['cannot start', 'settings.logLevl=info'],
      ['runs, but cannot be reached by its peers', 'settings.tls.peer=off,settings.insecure=true'],
    ])('an update whose node %s takes down no other, and is rolled back', async (_, values) => {
      const before = uids();
      await upgrade(values);
      await expect.poll(() => uids()[2] ?? before[2], patience).not.toBe(before[2]);
      const eviction = await site.shell.attempt(`kubectl drain --timeout 2s ${podOf('flotilla-0')!.pod.spec.nodeName}`);
      expect(eviction.stderr).toContain('disruption budget');
      await run('kubectl uncordon -l kubernetes.io/hostname');
      await awaitWrites(300);
      await run('helm rollback flotilla');
      await awaitHealthy();
      expect(uids().slice(0, 2)).toEqual(before.slice(0, 2));
    });

    test('a broken update beside a pending pod is rolled back', async () => {
      const zone = `-l ${zoneLabel}=${podOf('flotilla-0')!.pod.metadata.labels[zoneLabel]}`;
      await run(`kubectl drain ${zone}`);
      await upgrade('image.tag=typo');
      await expect.poll(() => podOf('flotilla-2')?.isTerminating, patience).toBe(true);
      await awaitWrites(200);
      await run(`helm rollback flotilla; kubectl uncordon ${zone}`);
      await awaitHealthy();
    });

    test('two pods that are deleted at once stop in turn', async () => {
      await run('kubectl delete pod flotilla-0 flotilla-1');
      await awaitHealthy();
    });

    test('a lost volume is rebuilt', async () => {
      const volume = () => run('kubectl get pvc data-flotilla-1 -o jsonpath={.spec.volumeName}');
      const before = await volume();
      await run(page.block('Replace a volume'));
      await awaitHealthy();
      expect(await volume()).not.toBe(before);
    });

    test('three nodes grow to five and shrink again, twice, and none of them restarts', async () => {
      const before = uids();
      // `auto` does not split so small a store, and the new nodes would get no data.
      await run('flotilla partition count 6 --wait');
      for (const block of [0, 1]) {
        await run(page.block('Grow', block));
        await awaitHealthy(5);
        await expect
          .poll(async () => (await status()).nodes.every(({ replicas }) => replicas > 0), patience)
          .toBe(true);
        await run(page.block('Shrink'));
        await awaitHealthy();
      }
      expect(uids()).toEqual(before);
    });

    test('an upgrade replaces every pod, with renewed certificates', async () => {
      const serials = await run('flotilla cert ls');
      await run(page.block('Renew certificates'));
      await run(page.block('Upgrade'));
      await awaitHealthy();
      expect(site.machines.pods.map(({ pod }) => pod.spec.containers[0].image)).toEqual(Array(3).fill('flotilla:NEW'));
      expect(await run('flotilla cert ls')).not.toBe(serials);
    });
  });

  test('a node that hangs is killed long before its grace period ends', async () => {
    podOf('flotilla-1')!.freeze();
    await run('kubectl delete pod flotilla-1 --timeout 2m');
    await awaitHealthy();
  });

  test('no secret is outside the Secrets, with monitoring and the archive', async () => {
    await site.plane.run('kubectl apply -f test/process/kubernetes/support/monitoring-kinds.yaml');
    await run('kubectl wait --for condition=established crd --all; echo AWS_SECRET_ACCESS_KEY=hidden > aws.env');
    await run(page.block('Monitor'));
    await run(page.block('Back up'));
    const visible = await run('helm get all flotilla; kubectl get all,configmaps,podmonitors,prometheusrules -o yaml');
    expect(visible).toContain('kind: PodMonitor');
    expect(visible).not.toMatch(/flt_[\w-]{43}|PRIVATE KEY|hidden/);
  });

  test('an uninstall stops all pods, and keeps the data', async () => {
    await run('helm uninstall flotilla');
    await expect.poll(uids, { timeout: 50_000 }).toEqual([]);
    await run('helm install flotilla config/deploy/helm');
    await awaitHealthy();
    expect(await site.lostWrites()).toEqual([]);
  });

  test('the last pod of a cluster without a quorum stops after a short grace period', async () => {
    await run('kubectl cordon -l kubernetes.io/hostname; kubectl delete pod flotilla-1 flotilla-2 --force');
    await expect.poll(uids, patience).toHaveLength(1);
    await run('kubectl delete pod flotilla-0 --grace-period 15 --timeout 4m');
  });

  test('a new cluster that lacks machines starts once its nodes may share one', async () => {
    await run('helm uninstall flotilla; kubectl delete pvc --all; kubectl uncordon c1');
    await run('helm install flotilla config/deploy/helm');
    await expect.poll(uids, patience).toHaveLength(1);
    await Promise.all([
      run(page.block('When a pod stays Pending')),
      run(bootstrapStep.exec(page.block('Install'))![0]),
    ]);
    expect(site.machines.pods.map(({ pod, isReady }) => isReady && pod.spec.nodeName)).toEqual(['c1', 'c1', 'c1']);
  });

  test('every shell block of the page has run', () => {
    expect(page.unused()).toEqual([]);
  });
});
