/** The chart as a dependency of an application's chart, with certificates in the Secrets that cert-manager would write. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { chart, shopChart } from '../../deploy/support/charts.ts';
import { ManualPage } from '../support/page-shell.ts';
import { hasKubernetes } from './support/control-plane.ts';
import { bootstrapStep, Site } from './support/site.ts';

const page = new ManualPage('docs/operations/kubernetes.md');

describe.skipIf(!hasKubernetes)('a dependency with a name of its own', () => {
  test('serves, grows, and guards the stop of a node', { timeout: 600_000 }, async () => {
    const site = new Site();
    onTestFinished(() => site.close());
    await site.start();
    const run = (script: string) => site.shell.run(script);
    const createSecrets = (ordinals: string) =>
      run(`for n in ${ordinals}; do
        dir=cluster/flotilla-$n
        kubectl create secret generic flotilla-$n --from-file $dir/config.json --from-file $dir/join.token
        kubectl create secret generic flotilla-$n-tls --from-file tls.crt=$dir/cert.pem,tls.key=$dir/key.pem,ca.crt=$dir/ca.pem
      done`);
    const db = { fullnameOverride: 'flotilla', tlsSecrets: true, extraEnv: { FLOTILLA_LABELS_RACK: 7 } };
    const shop = shopChart(chart, { names: ['db'], values: { db } });

    await run(page.block('Install').replaceAll(/^(for|helm|until|kubectl) .*/gm, ''));
    await createSecrets('0 1 2');
    await run(`helm install shop ${shop}`);
    await run(bootstrapStep.exec(page.block('Install'))![0]);
    await run('kubectl rollout status statefulset/flotilla');
    await run(page.block('Connect'));
    // The Service gets its endpoints after the pods are ready.
    await vi.waitFor(() => run('flotilla status'), { timeout: 60_000, interval: 500 });
    expect(await run('flotilla put a 1 > /dev/null; flotilla get a')).toMatch(/^1/);
    expect(await run('flotilla node ls')).toContain('rack=7');

    await run('flotilla cert issue flotilla-3=flotilla-3.$domain --dir cluster');
    await createSecrets('3');
    await run(`helm upgrade shop ${shop} --set db.nodes=4; kubectl rollout status statefulset/flotilla`);
    expect(await run('flotilla node ls')).toContain('flotilla-3');

    await run('kubectl delete pod flotilla-0');
    expect(site.logOf('flotilla-0')).toContain('this node may stop');
  });
});
