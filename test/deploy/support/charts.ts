/** The charts that tests install or render: ours, that of the newest release, and an application's chart that depends on one. */
import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { parseAllDocuments, stringify } from 'yaml';
import type { Pod } from '../../process/kubernetes/support/objects.ts';
import { newestRelease, workingTree } from '../../release/support/builds.js';

export const chart = join(workingTree, 'config/deploy/helm');
export const allValues = `--values=${join(workingTree, 'test/deploy/all-values.yaml')}`;
export const addedValues = `--values=${join(workingTree, 'test/deploy/added-values.yaml')}`;

export interface Rendered {
  kind: string;
  metadata: { name: string; labels: Record<string, string>; annotations?: Record<string, string> };
  spec: {
    template?: Pod;
    jobTemplate?: { spec: { template: Pod } };
    selector?: object;
    volumeClaimTemplates?: object[];
  };
}

/** Runs Helm without a cluster. */
export const helm = (words: string[], input = '') =>
  spawnSync('helm', words, { env: { ...process.env, KUBECONFIG: '/dev/null' }, encoding: 'utf8', input });

export const hasHelm = helm(['version']).error === undefined;

/** Takes the arguments of `helm template`, and the text of a last values file. */
export function render(words: string[], values = ''): Rendered[] {
  const { status, stdout, stderr } = helm(['template', '--skip-tests', ...words, '--values=-'], values);
  if (status !== 0) throw new Error(stderr);
  // The ServiceAccount of an application has no spec.
  return parseAllDocuments(stdout).map((document) => ({ spec: {}, ...document.toJS() }) as Rendered);
}

export const ofKind = (objects: Rendered[], kind: string) => objects.find((object) => object.kind === kind)!;

export const podsOf = (objects: Rendered[]) =>
  objects.flatMap(({ spec }) => spec.template ?? spec.jobTemplate?.spec.template ?? []);

/** It lasts until the end of the test. */
export function releasedChart(): string {
  const directory = scratchDirectory();
  const input = execFileSync('git', ['archive', `${newestRelease}:config/deploy/helm`], { cwd: workingTree });
  execFileSync('tar', ['-xf', '-'], { cwd: directory, input });
  return directory;
}

/** The chart of `helm create shop`, with `dependency` under each name, and more values. It lasts until the end of the test. */
export function shopChart(dependency: string, { names = ['flotilla'], values = {} } = {}): string {
  const directory = join(scratchDirectory(), 'shop');
  helm(['create', directory]);
  cpSync(dependency, join(directory, 'charts/flotilla'), { recursive: true });
  const dependencies = names.map((alias) => ({ name: 'flotilla', version: '*', alias, condition: `${alias}.enabled` }));
  appendFileSync(join(directory, 'Chart.yaml'), stringify({ dependencies }));
  appendFileSync(join(directory, 'values.yaml'), stringify({ global: { imageRegistry: 'other' }, ...values }));
  return directory;
}

function scratchDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-chart-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}
