/** The Helm chart without a cluster. `process/kubernetes/` has the tests with one. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { newToken } from '../../src/api/tokens.ts';
import { version } from '../../src/base/version.ts';
import { run } from '../cli/program.ts';
import { addedValues, allValues, chart, hasHelm, helm, ofKind, render } from './support/charts.ts';

const root = new URL('../..', import.meta.url);
const execute = (name: string, ...words: string[]) => spawnSync(name, words, { cwd: root, encoding: 'utf8' });
const read = (path: string): unknown => parse(readFileSync(new URL(path, root), 'utf8'));
const specOf = (kind: string, flag: string) => ofKind(render(['db', chart, flag]), kind).spec;

test('the chart has the version of the package', () => {
  expect(read('config/deploy/helm/Chart.yaml')).toMatchObject({ version: version(), appVersion: version() });
});

describe.skipIf(!hasHelm)('with Helm', () => {
  test.each(['--set=nodes=3', allValues, addedValues])('the chart passes the lint with %s', (flag) => {
    const { status, stdout } = helm(['lint', '--strict', chart, flag]);
    expect(status, stdout).toBe(0);
  });

  test('the generated files are current', () => {
    expect(execute(process.execPath, 'config/build/manifests.js', '--check')).toMatchObject({ status: 0, stderr: '' });
  });

  test.each([
    ['node=5', 'node'],
    ['nodes=2', 'nodes'],
    ['nodes=03', 'nodes'],
    ['stopTimeoutSeconds=1h', 'stopTimeoutSeconds'],
    ['networkPolicy=null', 'networkPolicy'],
    ['networkPolicy.enabled=yes', 'enabled'],
    ['fullnameOverride=My.Store', 'fullnameOverride'],
    ['podLabels.app\\.kubernetes\\.io/name=other', 'app.kubernetes.io/name'],
    ['image.pullSecrets[0].nam=registry', 'pullSecrets'],
    ['extraEnv.SECRET=TOKEN', 'extraEnv'],
    ['storage.size=20GB', 'size'],
    ['zones.spread=yes', 'spread'],
    ['archive.enabled=true', 'archive.url must name a bucket'],
    ['archive.url=s3://key:secret@backups', 'url'],
    ['settings.dataDir=/tmp', 'dataDir'],
    ['settings.auth.joinTokenFile=TOKEN', 'joinTokenFile'],
    ['settings.http.port=8080', 'settings.http.port must be 7001'],
    ['settings.peer.port=8081', 'settings.peer.port must be 7101'],
    ['extraEnv.FLOTILLA_HTTP_PORT=8080', 'FLOTILLA_HTTP_PORT in extraEnv must be 7001'],
    ['extraEnv.POD=other', 'extraEnv cannot change POD'],
    ['extraEnv.FLOTILLA_DATA_DIR=/data', 'FLOTILLA_DATA_DIR in extraEnv is "/data"'],
    ['extraEnv.FLOTILLA_DATA_DIR=data', 'FLOTILLA_DATA_DIR'],
    ['extraEnv.FLOTILLA_DATA_DIR=', 'FLOTILLA_DATA_DIR'],
    ['extraEnv.FLOTILLA_DATA_DIR=/var/lib/flotilla/../data', 'FLOTILLA_DATA_DIR'],
    ['extraEnv[0].name=FLOTILLA_DATA_DIR,extraEnv[0].value=/var/lib/flotilla2', 'FLOTILLA_DATA_DIR'],
    [
      'extraEnv.FLOTILLA_DATA_DIR=/ssd2,extraVolumeMounts[0].name=a,extraVolumeMounts[0].mountPath=/ssd',
      'FLOTILLA_DATA_DIR',
    ],
    ['extraVolumes[0].name=data', 'extraVolumes cannot have a volume named data'],
    [
      'extraVolumeMounts[0].name=a,extraVolumeMounts[0].mountPath=/var/lib/flotilla/',
      'cannot replace /var/lib/flotilla',
    ],
    ['extraContainers[0].name=flotilla', 'extraContainers cannot have a container named flotilla'],
    ['initContainers[0].name=flotilla', 'initContainers cannot have a container named flotilla'],
    ['archive.args={--token-file,TOKEN}', 'args'],
  ])('%s is refused', (values, named) => {
    const { status, stderr } = helm(['template', chart, '--set', values.replace('TOKEN', newToken())]);
    expect(status).toBe(1);
    expect(stderr).toContain(named);
  });

  test.each([
    'extraEnv.FLOTILLA_DATA_DIR=/var/lib/flotilla',
    'extraEnv.FLOTILLA_DATA_DIR=/var/lib/flotilla/$(POD)/',
    'extraEnv.FLOTILLA_DATA_DIR=/ssd/data,extraVolumeMounts[0].name=a,extraVolumeMounts[0].mountPath=/ssd/',
    'extraEnv[0].name=FLOTILLA_DATA_DIR,extraEnv[0].valueFrom.configMapKeyRef.key=directory',
  ])('%s is accepted', (values) => {
    const { status, stderr } = helm(['template', chart, '--set', values]);
    expect(status, stderr).toBe(0);
  });

  test('a node understands the settings', async () => {
    const [{ args }] = specOf('StatefulSet', allValues).template!.spec.containers;
    expect(args).toContain('--set=labels.rack=it\'s: "$$(POD-NAME)"');
    const { stdout } = await run(['config', ...args.slice(3)]);
    expect(stdout).toMatch(/^storage\.headerCacheBytes +1073741824 /m);
    expect(stdout).toMatch(/^placement\.leaderZones +\["a","b"\] /m);
  });

  test('up to nine nodes share one pod template, and more get their Secrets too', () => {
    const templateFor = (count: number) => specOf('StatefulSet', `--set=nodes=${count}`).template!;
    expect(templateFor(9)).toEqual(templateFor(3));
    expect(templateFor(10).spec.volumes.map(({ secret }) => secret?.secretName)).toContain('db-9');
  });

  test('the pod of the archive has a temporary directory for a restore', () => {
    const { containers, volumes } = specOf('Deployment', allValues).template!.spec;
    expect(containers[0].volumeMounts).toContainEqual({ name: 'tmp', mountPath: '/tmp' });
    expect(volumes).toContainEqual({ name: 'tmp', emptyDir: {} });
  });

  test('the PrometheusRule has the shipped alerts', () => {
    expect(specOf('PrometheusRule', allValues)).toEqual(read('config/deploy/prometheus-alerts.yaml'));
  });
});
