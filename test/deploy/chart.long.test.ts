/** The Helm chart without a cluster. `process/kubernetes/` has the tests with one. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { newToken } from '../../src/base/tokens.ts';
import { version } from '../../src/base/version.ts';
import { run } from '../cli/program.ts';
import type { Pod } from '../process/kubernetes/support/objects.ts';

const root = new URL('../..', import.meta.url);
const chart = 'config/deploy/helm';
const allValues = '--values=test/deploy/all-values.yaml';
const execute = (name: string, ...words: string[]) => spawnSync(name, words, { cwd: root, encoding: 'utf8' });
const read = (path: string): unknown => parse(readFileSync(new URL(path, root), 'utf8'));

function render(kind: string, flag: string): { spec: { template: Pod } } {
  const documents = parseAllDocuments(execute('helm', 'template', 'db', chart, flag).stdout);
  return documents.find((document) => document.get('kind') === kind)!.toJS() as { spec: { template: Pod } };
}

test('the chart has the version of the package', () => {
  expect(read(`${chart}/Chart.yaml`)).toMatchObject({ version: version(), appVersion: version() });
});

describe.skipIf(execute('helm', 'version').error !== undefined)('with Helm', () => {
  test.each(['--set=nodes=3', allValues])('the chart passes the lint with %s', (flag) => {
    const { status, stdout } = execute('helm', 'lint', '--strict', chart, flag);
    expect(status, stdout).toBe(0);
  });

  test('the generated files are current', () => {
    expect(execute(process.execPath, 'config/build/manifests.js', '--check')).toMatchObject({ status: 0, stderr: '' });
  });

  test.each([
    ['node=5', 'node'],
    ['nodes=2', 'nodes'],
    ['storage.size=20GB', 'size'],
    ['zones.spread=yes', 'spread'],
    ['archive.enabled=true', 'archive.url must name a bucket'],
    ['archive.url=s3://key:secret@backups', 'url'],
    ['settings.dataDir=/tmp', 'dataDir'],
    ['settings.auth.joinTokenFile=TOKEN', 'joinTokenFile'],
    ['archive.args={--token-file,TOKEN}', 'args'],
  ])('%s is refused', (values, named) => {
    const { status, stderr } = execute('helm', 'template', chart, '--set', values.replace('TOKEN', newToken()));
    expect(status).toBe(1);
    expect(stderr).toContain(named);
  });

  test('a node understands the settings', async () => {
    const [{ args }] = render('StatefulSet', allValues).spec.template.spec.containers;
    expect(args).toContain('--set=labels.rack=it\'s: "$$(POD)"');
    const { stdout } = await run(['config', ...args.slice(3)]);
    expect(stdout).toMatch(/^storage\.headerCacheBytes +1073741824 /m);
    expect(stdout).toMatch(/^placement\.leaderZones +\["a","b"\] /m);
  });

  test('up to nine nodes share one pod template, and more get their Secrets too', () => {
    const templateFor = (count: number) => render('StatefulSet', `--set=nodes=${count}`).spec.template;
    expect(templateFor(9)).toEqual(templateFor(3));
    expect(templateFor(10).spec.volumes.map(({ secret }) => secret?.secretName)).toContain('db-9');
  });

  test('the pod of the archive has a temporary directory for a restore', () => {
    const { containers, volumes } = render('Deployment', allValues).spec.template.spec;
    expect(containers[0].volumeMounts).toContainEqual({ name: 'tmp', mountPath: '/tmp' });
    expect(volumes).toContainEqual({ name: 'tmp', emptyDir: {} });
  });

  test('the PrometheusRule has the shipped alerts', () => {
    expect(render('PrometheusRule', allValues).spec).toEqual(read('config/deploy/prometheus-alerts.yaml'));
  });
});
