/** When the hook lets a deleted pod stop, and when it does not. `test/deploy/stopping.long.test.ts` has DNS faults. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { ManualPage } from '../support/page-shell.ts';
import { hasKubernetes } from './support/control-plane.ts';
import { Site } from './support/site.ts';

const page = new ManualPage('docs/operations/kubernetes.md');
const authentication = new ManualPage('docs/operations/security.md');
const patience = { timeout: 120_000, interval: 500 };
let site: Site;

const run = (script: string) => site.shell.run(script);
const running = () => site.machines.pods.filter((pod) => pod.isRunning).map(({ pod }) => pod.metadata.name);

describe.skipIf(!hasKubernetes)('the preStop hook', { timeout: 600_000 }, () => {
  beforeAll(async () => {
    site = new Site();
    await site.start();
    await run(page.block('Install'));
    await run(page.block('Connect'));
    // The pods become ready together, and the Service learns of that a moment later.
    await vi.waitFor(() => run('flotilla status'), patience);
  }, 300_000);
  afterAll(() => site.close());

  test('gets a rotated join token without a restart, and doctor warns until then', async () => {
    const findings = async () => (await site.shell.attempt('flotilla doctor')).stdout;
    await run(authentication.block('Rotate the join token').replace('1h', '0'));
    await expect.poll(findings, patience).toContain('the join token of flotilla-0, flotilla-1, flotilla-2 is refused');
    await run(page.block('Renew certificates').replace(/^flotilla cert renew.*/, ''));
    for (const pod of site.machines.pods) await pod.writeSecrets();
    await expect.poll(findings, patience).toMatch(/^ok +tokens/m);
  });

  test('holds a pod beside a dead node although its join token is refused', async () => {
    await run('kubectl cordon -l kubernetes.io/hostname; kubectl delete pod flotilla-2');
    await run(authentication.block('Rotate the join token').replace('1h', '0'));
    await expect
      .poll(async () => (await site.shell.attempt('flotilla doctor')).stdout, patience)
      .toContain('the join token of flotilla-0, flotilla-1 is refused');
    const stopped = site.machines.pods[1]!;
    await run('kubectl delete pod flotilla-1 --wait=false');
    const refusals = () => site.logOf('flotilla-1').split('Pass a valid token').length - 1;
    await expect.poll(refusals, patience).toBeGreaterThan(3);
    expect(running()).toEqual(['flotilla-0', 'flotilla-1']);

    await run(page.block('Renew certificates').replace(/^flotilla cert renew.*/, ''));
    for (const pod of site.machines.pods) await pod.writeSecrets();
    await run('kubectl uncordon -l kubernetes.io/hostname');
    await expect.poll(() => stopped.isRunning, patience).toBe(false);
    await run('kubectl rollout status statefulset/flotilla');
  });

  test('holds two deleted pods beside a dead node, until the release is uninstalled', async () => {
    await run('kubectl cordon -l kubernetes.io/hostname; kubectl delete pod flotilla-2');
    await run('kubectl delete pod flotilla-0 flotilla-1 --wait=false');
    await expect.poll(() => site.logOf('flotilla-0'), patience).toContain('flotilla-2 is down or not in sync');
    // The hook takes 45 s to conclude that the release is gone, and 5 s to end.
    await sleep(60_000);
    expect(running()).toEqual(['flotilla-0', 'flotilla-1']);

    await run('helm uninstall flotilla');
    await expect.poll(() => site.machines.pods, patience).toEqual([]);
  });

  test('lets a pod of a cluster that has never formed stop', async () => {
    await run('kubectl delete pvc --all; kubectl uncordon c1; helm install flotilla config/deploy/helm');
    await expect.poll(running, patience).toHaveLength(1);
    await run(`kubectl delete pod ${running()[0]} --timeout 4m`);
  });
});
