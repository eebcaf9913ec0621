/** A cluster from the manifests of the newest release is upgraded by the current ones, and then adopted by Helm. */
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { version } from '../../src/base/version.ts';
import { hasKubernetes } from '../process/kubernetes/support/control-plane.ts';
import { Site } from '../process/kubernetes/support/site.ts';
import { newestRelease, newestVersion } from './support/builds.js';
import { useRelease } from './support/upgrade.ts';

const manifest = 'config/deploy/kubernetes.yaml';
const patience = { timeout: 180_000, interval: 1000 };

describe.skipIf(!hasKubernetes)('on Kubernetes', () => {
  const release = useRelease();

  test('the upgrade loses no write, and keeps the quorum', { timeout: 600_000 }, async () => {
    const site = new Site({ [`flotilla:${newestVersion}`]: join(release, 'dist/flotilla.js') });
    onTestFinished(() => site.close());
    await site.start();
    const { plane, shell, machines } = site;
    const awaitRollout = () => plane.run('kubectl rollout status statefulset/flotilla');
    const released = await plane.run(`git show ${newestRelease}:${manifest}`);
    await shell.run(released.match(/(?<=^# {3})(?!.* (apply |bootstrap;)).*/gm)!.join('\n'));
    await plane.run('kubectl apply -f -', released);
    await shell.run(released.match(/(?<=^# {3}).* bootstrap;.*/m)![0]);
    await awaitRollout();
    await shell.run(
      `export FLOTILLA_SERVER=${site.url} FLOTILLA_CA=cluster/ca.pem FLOTILLA_TOKEN_FILE=cluster/admin.token`,
    );
    const prepareStop = () => shell.run('flotilla node prepare-stop flotilla-0');
    expect(await prepareStop()).toBe('flotilla-0 may stop.\n');
    machines.fewestRunning = Infinity;
    site.startWrites();

    // A new pod's hook must also work while the other nodes are still old.
    const holdBelow = (partition: number) =>
      plane.run(
        `kubectl patch statefulset flotilla -p ${JSON.stringify({ spec: { updateStrategy: { rollingUpdate: { partition } } } })}`,
      );
    await holdBelow(2);
    await plane.run(`kubectl apply -f ${manifest}`);
    await awaitRollout();
    expect(await prepareStop()).toBe('flotilla-0 may stop.\n');
    await plane.run('kubectl delete pod flotilla-2');
    expect(site.logOf('flotilla-2')).toContain('this node may stop');
    await holdBelow(0);
    await awaitRollout();
    expect(await shell.run('flotilla doctor')).toContain(`${version()} on flotilla-0, flotilla-1, flotilla-2`);

    const { pods } = machines;
    await plane.run('helm install flotilla config/deploy/helm --take-ownership --server-side=false');
    for (const { pod } of pods)
      await expect.poll(() => shell.run('flotilla node ls'), patience).toContain(`host=${pod.spec.nodeName}`);
    await awaitRollout();
    expect(machines.pods.map(({ ip }) => ip)).toEqual(pods.map(({ ip }) => ip));
    expect(site.acknowledged.length).toBeGreaterThan(100);
    expect(await site.lostWrites()).toEqual([]);
    expect(machines.fewestRunning).toBe(2);
    await site.stopWrites();
    await plane.run('helm upgrade flotilla config/deploy/helm --set nodes=4,oneNodePerMachine=false');
    expect(await plane.run('kubectl get statefulset flotilla -o jsonpath={.spec.replicas}{..affinity}')).toBe('4');
  });
});
