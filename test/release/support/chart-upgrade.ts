/** A Helm release that the chart of the newest release has installed, with that version's nodes, under steady writes. */
import { join } from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import { releasedChart } from '../../deploy/support/charts.ts';
import { Site } from '../../process/kubernetes/support/site.ts';
import { ManualPage } from '../../process/support/page-shell.ts';
import { newestVersion } from './builds.js';

const page = new ManualPage('docs/operations/kubernetes.md');

/** `build` is the directory of that release. `values` are for `--set`. */
export async function installReleasedChart(build: string, values: string): Promise<Site> {
  const site = new Site({ [`flotilla:${newestVersion}`]: join(build, 'dist/flotilla.js') });
  onTestFinished(() => site.close());
  await site.start();
  const install = page.block('Install');
  await site.shell.run(install.replace('config/deploy/helm', `${releasedChart()} --set '${values}'`));
  await site.shell.run(page.block('Connect'));
  // The Service gets its endpoints after the pods are ready.
  await vi.waitFor(() => site.shell.run('flotilla status'), { timeout: 60_000, interval: 500 });
  site.machines.fewestRunning = Infinity;
  site.startWrites();
  return site;
}

/** Runs a Helm command with `--wait`, which must replace every node, and keep the volumes, the quorum and all writes. */
export async function expectRollout(site: Site, command: string, version: string): Promise<void> {
  const claims = () =>
    site.plane.run(
      'kubectl get pvc data-flotilla-0 data-flotilla-1 data-flotilla-2 -o jsonpath={..metadata.uid}{..volumeName}',
    );
  const claimsBefore = await claims();
  const writesBefore = site.acknowledged.length;
  await site.shell.run(`${command} --wait --timeout 5m`);

  const nodes = site.machines.pods.filter(({ pod }) => pod.spec.subdomain !== undefined);
  expect(nodes.map(({ pod, isReady }) => isReady && pod.spec.containers[0].image)).toEqual(
    Array(3).fill(`flotilla:${version}`),
  );
  expect(await claims()).toBe(claimsBefore);
  expect(site.machines.fewestRunning).toBe(2);
  expect(site.acknowledged.length).toBeGreaterThan(writesBefore + 100);
  expect(await site.lostWrites()).toEqual([]);
}
