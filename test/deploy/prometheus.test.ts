/**
 * The shipped alert rules and dashboard. `process/manual/deploy.long.test.ts` checks that their metrics exist on a real
 * node.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { metricsText } from '../../src/libraries/queue/metrics.ts';

const pathOf = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url));
const read = (relative: string): unknown => parse(readFileSync(pathOf(relative), 'utf8'));

const caseFiles = ['alert-cases.yaml', 'backup-alert-cases.yaml'];
const { groups } = read('../../config/deploy/prometheus-alerts.yaml') as {
  groups: { rules: { alert: string; annotations: { runbook?: string } }[] }[];
};
const { panels } = read('../../config/deploy/grafana-dashboard.json') as {
  panels: { title: string; targets: { expr: string }[] }[];
};

/** With the variables replaced, as Grafana does. */
function queriesOf(title: string): string[] {
  const targets = panels.find((panel) => panel.title === title)?.targets ?? expect.unreachable(`no panel ${title}`);
  return targets.map(({ expr }) =>
    expr.replaceAll('$job', 'flotilla').replaceAll('$instance', '.*').replaceAll('$__rate_interval', '2m'),
  );
}

function expectPromtoolToPass(...words: string[]): void {
  const { status, stdout, stderr } = spawnSync('promtool', words, { encoding: 'utf8' });
  expect(status, stdout + stderr).toBe(0);
}

function temporaryFile(content: object): string {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-promtool-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'file.json'), JSON.stringify(content));
  return join(directory, 'file.json');
}

test('every alert has a case in which it fires and one in which it does not', () => {
  type Cases = { tests: { alert_rule_test: { alertname: string; exp_alerts: unknown[] }[] }[] };
  const checks = caseFiles.flatMap((name) => (read(name) as Cases).tests).flatMap((one) => one.alert_rule_test);
  const alerts = new Set(groups.flatMap(({ rules }) => rules.map(({ alert }) => alert)));
  for (const fires of [true, false]) {
    const covered = checks.filter((check) => check.exp_alerts.length > 0 === fires).map(({ alertname }) => alertname);
    expect(new Set(covered), fires ? 'fires' : 'does not fire').toEqual(alerts);
  }
});

test('every alert names a section of the manual', () => {
  for (const { alert, annotations } of groups.flatMap(({ rules }) => rules)) {
    expect(annotations.runbook, alert).toMatch(/^docs\/operations\/[a-z]+\.md#[a-z-]+$/);
  }
});

describe.skipIf(spawnSync('promtool', ['--version']).error !== undefined)('with promtool', () => {
  test('the metrics of queues are valid', () => {
    const counts = { waiting: 2, delayed: 0, active: 1, dead: 0 };
    const input = metricsText(
      ['mail.eu', 'a:b-c'].map((name) => ({ name, counts, oldestWaitMs: 1500, paused: false })),
    );
    const { status, stdout, stderr } = spawnSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' });
    expect(status, stdout + stderr).toBe(0);
  });

  test('the scrape configuration in the manual is valid', () => {
    const manual = readFileSync(pathOf('../../docs/operations/monitoring.md'), 'utf8');
    const config = parse(/```yaml\n(.*?)```/s.exec(manual)![1]!) as { rule_files: string[] };
    const ruleFiles = config.rule_files.map((name) => pathOf(`../../config/deploy/${name}`));
    expectPromtoolToPass('check', 'config', temporaryFile({ ...config, rule_files: ruleFiles }));
  });

  test('every query of the dashboard is valid', () => {
    const rules = panels.flatMap(({ title }) => queriesOf(title)).map((expr, at) => ({ record: `query_${at}`, expr }));
    expectPromtoolToPass('check', 'rules', temporaryFile({ groups: [{ name: 'dashboard', rules }] }));
  });

  test.each([
    ['Requests', 'flotilla_http_request_duration_seconds_count', ['metrics', 'health', 'cluster']],
    ['Operations', 'flotilla_operations_total', []],
  ])('the panel %s counts every kind of work on data', (title, metric, others) => {
    const kinds = [
      'get',
      'put',
      'delete',
      'scan',
      'count',
      'delete_prefix',
      'batch',
      'batches',
      'txn',
      'lease',
      'lock',
    ];
    const series = [...kinds, ...others].map((operation) => ({
      series: `${metric}{job="flotilla",instance="n1",operation="${operation}",outcome="ok"}`,
      values: '0+60x5',
    }));
    const samples = kinds.map((operation) => ({ labels: `{operation="${operation}"}`, value: 1 }));
    const check = { expr: queriesOf(title)[0], eval_time: '5m', exp_samples: samples };
    const tests = [{ interval: '1m', input_series: series, promql_expr_test: [check] }];
    expectPromtoolToPass('test', 'rules', temporaryFile({ tests }));
  });
});
