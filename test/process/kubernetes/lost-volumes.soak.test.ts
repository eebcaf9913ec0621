/** The recovery in kubernetes.md, from two lost volumes of three to three copies. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ManualPage } from '../support/page-shell.ts';
import { hasKubernetes } from './support/control-plane.ts';
import { openTunnel, runIdlePod } from './support/pod-access.ts';
import { Site } from './support/site.ts';

const chartPage = new ManualPage('docs/operations/kubernetes.md');
const page = new ManualPage('docs/operations/kubernetes.md', { only: ['Recover from lost volumes'] });
const patience = { timeout: 120_000, interval: 500 };
const lost = ['flotilla-1', 'flotilla-2'];
let site: Site;

const run = (script: string) => site.shell.run(script);
const survivor = () => site.machines.pods[0]!;

async function writeSome(): Promise<void> {
  const goal = site.acknowledged.length + 50;
  site.startWrites();
  await expect.poll(() => site.acknowledged.length, patience).toBeGreaterThan(goal);
  await site.stopWrites();
}

async function loseVolumes(): Promise<void> {
  // A write that the survivor lacks may be lost.
  const lags = async () => {
    const partitions = JSON.parse(await run('flotilla partition ls --json')) as { replicas: { lag: number }[] }[];
    return new Set(partitions.flatMap(({ replicas }) => replicas.map(({ lag }) => lag)));
  };
  await expect.poll(lags, patience).toEqual(new Set([0]));
  await run(`kubectl delete pvc ${lost.map((name) => `data-${name}`).join(' ')} --wait=false`);
  await run(`kubectl delete pod ${lost.join(' ')} --force`);
  await expect.poll(() => site.machines.pods.some((pod) => pod.isReady), patience).toBe(false);
}

async function stopAndRecover(): Promise<void> {
  const tunnel = await openTunnel(survivor());
  const found = await site.shell.attempt(`(FLOTILLA_SERVER=${tunnel}\n${page.block('Find the survivor')})`);
  expect(found.stdout).toMatch(/^fail .*no leader/im);

  await run(page.block('Find the survivor', 1));
  await run(page.block('Stop all pods'));
  expect(await run('kubectl get pods -o name')).toBe('');

  const heading = "Recover the survivor's volume";
  const [inPod] = await Promise.all([runIdlePod(site, 'flotilla-recovery'), run(page.block(heading))]);
  const preview = await run(inPod(page.block(heading, 1)));
  expect(preview).toMatch(/^flotilla-0 of the cluster flotilla,.*Nothing was done/s);
  expect(await run(inPod(page.block(heading, 2)))).toContain('partitions have been recovered on flotilla-0');
}

async function startAndCheck(): Promise<void> {
  await run(page.block('Start the pods'));
  await run(page.block('Start the pods', 1));
  const partitions = JSON.parse(await run('flotilla partition ls --json')) as { replicas: { role: string }[] }[];
  for (const { replicas } of partitions) {
    expect(replicas.map(({ role }) => role).sort()).toEqual(['follower', 'follower', 'leader']);
  }
  await writeSome();
  expect(await site.lostWrites()).toEqual([]);
}

describe.skipIf(!hasKubernetes)('two volumes of three are lost', { timeout: 600_000 }, () => {
  beforeAll(async () => {
    site = new Site();
    await site.start();
    await run(chartPage.block('Install'));
    await run(chartPage.block('Connect'));
  }, 300_000);
  afterAll(() => site.close());

  test('and their pods return empty', async () => {
    await writeSome();
    await loseVolumes();
    await expect.poll(() => site.machines.pods.filter((pod) => pod.isRunning), patience).toHaveLength(3);
    await stopAndRecover();
    await startAndCheck();
  });

  test('again, with their machines, and with a hook that is told to wait', async () => {
    // A node that keeps accepting the hook's token without a quorum keeps telling it to wait.
    await run('helm upgrade flotilla config/deploy/helm --reuse-values --set settings.auth.allowStalePolicy=true');
    await run('kubectl rollout status statefulset/flotilla');
    await run(`kubectl cordon -l kubernetes.io/hostname!=${survivor().pod.spec.nodeName}`);
    await loseVolumes();
    await stopAndRecover();
    await run('kubectl uncordon -l kubernetes.io/hostname');
    await startAndCheck();
  });

  test('every shell block of the section has run', () => {
    expect(page.unused()).toEqual([]);
  });
});
