/** The manual's links resolve and its reference tables match the code. `process/manual/` runs its examples. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Command } from 'commander';
import { describe, expect, onTestFinished, test } from 'vitest';
import { errorTable } from '../src/api/errors.ts';
import { buildProgram } from '../src/cli/program.ts';
import { defaults } from '../src/config/config.ts';
import { Metrics } from '../src/server/metrics/metrics.ts';
import { withSlashes } from './system.ts';

const root = fileURLToPath(new URL('..', import.meta.url));
const files = [
  ...readdirSync(root),
  ...['bench', 'config', 'docs', 'src', 'test'].flatMap((directory) =>
    readdirSync(join(root, directory), { recursive: true, encoding: 'utf8' }).map((name) => join(directory, name)),
  ),
]
  .map(withSlashes)
  .filter((path) => statSync(join(root, path)).isFile());
const pages = files.filter((path) => path.endsWith('.md'));
const manual = pages.filter((page) => page.startsWith('docs/') && page !== 'docs/README.md');

const read = (path: string) => readFileSync(join(root, path), 'utf8');
const prose = (page: string) => read(page).replaceAll(/^ *```.*?^ *```/gms, '');
const captures = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map((match) => match[1]!);
const codeSpans = (markdown: string) => captures(markdown, /`([^`]+)`/g);
const quoted = (source: string) => captures(source, /'([^']+)'/g);

describe.each(pages)('%s', (page) => {
  test('every relative link and anchor resolves', () => {
    const text = prose(page).replaceAll(/`[^`]*`/g, '');
    const links = captures(text, /(?:\]\(|^\[[^\]]+\]: +)([^\s)]+)/gm).filter((link) => !/^[a-z]+:/.test(link));
    expect(links.filter((link) => !resolves(page, link))).toEqual([]);
  });

  test('every link from a name into the source leads to its declaration', () => {
    const links = [...prose(page).matchAll(/\[`([\w.]+)`\]\(([^)]+\/src\/[^)]+)\)/g)];
    const broken = links.filter(([, name, path]) => !declares(read(join(dirname(page), path!)), name!));
    expect(broken.map(([link]) => link)).toEqual([]);
  });

  test('every path into the source or the tests exists', () => {
    const paths = captures(prose(page), /`((?:src|test)\/[\w./-]+)`/g);
    expect(paths.filter((path) => !existsSync(join(root, path)))).toEqual([]);
  });

  test('has no dated entries', () => {
    expect(captures(prose(page), /\b(20\d\d-\d\d-\d\d)/g)).toEqual([]);
  });
});

test('the index links to every page, and each is in one of its sections', () => {
  const listed = captures(
    read('docs/README.md'),
    /\]\(((?:(?:guides|operations|reference|internals)\/[\w-]+|changelog)\.md)\)/g,
  );
  expect(manual.filter((page) => !listed.includes(page.slice('docs/'.length)))).toEqual([]);
});

test('every link in a message, an alert, a help text or a comment resolves', () => {
  const links = files
    .filter((path) => /^(bench|config|src|docs\/examples)\//.test(path))
    .flatMap((path) => captures(read(path), /\b(docs\/[\w/-]+\.md(?:#[\w-]+)?)/g).map((link) => ({ path, link })));
  expect(links.length).toBeGreaterThan(20);
  expect(links.filter(({ link }) => !resolves('README.md', link))).toEqual([]);
});

test('the sections that released messages and alerts name still exist', () => {
  const links = [
    '../changelog.md#versions-before-08',
    'backup.md#if-a-restore-is-interrupted',
    'backup.md#monitor-it',
    'backup.md#schedule-backups',
    'cluster.md#change-labels',
    'cluster.md#leader-placement',
    'cluster.md#leader-zones',
    'cluster.md#partitions',
    'cluster.md#when-a-change-waits',
    'kubernetes.md#grow',
    'monitoring.md#alerts-and-dashboard',
    'monitoring.md#fault-tolerance',
    'monitoring.md#unfit-nodes',
    'recovery.md#a-link-is-broken',
    'recovery.md#a-node-is-down-or-not-ready',
    'recovery.md#a-partition-has-no-leader',
    'recovery.md#a-scrub-is-overdue',
    'recovery.md#free-disk-space',
    'recovery.md#nodes-have-lost-their-data',
    'recovery.md#quarantined-data',
    'recovery.md#recover-from-a-lost-majority',
    'recovery.md#requests-are-slow-or-fail',
    'recovery.md#restore-a-quarantined-majority',
    'recovery.md#two-clusters-have-formed',
    'security.md#enable-tokens-on-a-running-cluster',
    'security.md#lost-admin-token',
    'security.md#move-a-running-cluster-to-tls',
    'security.md#renew-certificates',
    'security.md#rotate-a-token',
    'security.md#rotate-the-ca',
    'security.md#rotate-the-join-token',
    'sizing.md#add-nodes-to-a-host',
    'sizing.md#space-for-a-repair',
    'upgrade.md#restart-and-upgrade',
    'upgrade.md#when-a-node-may-stop',
  ];
  expect(links.filter((link) => !resolves('README.md', `docs/operations/${link}`))).toEqual([]);
});

test('the benchmarks and flags that the manual names exist', () => {
  const commands = captures(read('docs/reference/benchmarks.md'), /npm run bench -- ([a-z][^`#\n]*)/g);
  expect(commands.length).toBeGreaterThan(5);
  const unknown = commands.flatMap((command) => {
    const help = `--help --out ${read(`bench/${command.split(' ')[0]}.js`).split('*/')[0]}`;
    const flags = captures(help, /(--[a-z-]+)/g);
    return captures(command, /(--[a-z-]+)/g).filter((flag) => !flags.includes(flag));
  });
  expect(unknown).toEqual([]);
});

test('errors.md lists every server code with its status, outcome and retryability', () => {
  const rows = Object.entries(errorTable).map(
    ([code, { status, outcome, retryable }]) =>
      `\`${code}\` | ${status} | \`${outcome}\` | ${retryable ? 'yes' : 'no'}`,
  );
  expect(captures(read('docs/reference/errors.md'), /^\| (\S+ \| \d+ \| \S+ \| \w+)/gm).sort()).toEqual(rows.sort());
});

test('errors.md lists every client code', () => {
  const [, section] = read('docs/reference/errors.md').split(/## (?:Client|Archive) codes/);
  const codes = captures(read('src/client/flotilla-error.ts'), /^ +\| '(\w+)'/gm);
  expect(captures(section!, /^\| `(\w+)`/gm).sort()).toEqual(codes.sort());
});

test('errors.md lists every archive code', () => {
  const section = between(read('docs/reference/errors.md'), '## Archive codes', '\n## ');
  const [union] = captures(read('src/archive/archive-error.ts'), /type ArchiveErrorCode =([^;]+)/g);
  expect(captures(section, /^\| `(\w+)`/gm).sort()).toEqual(captures(union!, /'(\w+)'/g).sort());
});

test('metrics.md lists every metric', async () => {
  const metrics = new Metrics(defaults.metrics);
  onTestFinished(() => metrics.close());
  const names = captures((await metrics.scrape()).text, /^# TYPE (\w+)/gm);
  expect(captures(read('docs/reference/metrics.md'), /^\| `(\w+)`/gm).sort()).toEqual(names.sort());
});

test('command-line.md lists every command', () => {
  const names = commandNames(buildProgram(() => Promise.resolve()));
  expect(captures(read('docs/reference/command-line.md'), /^\| `(flotilla(?: [a-z-]+)+)/gm).sort()).toEqual(
    names.sort(),
  );
});

describe('the lists of names', () => {
  const metrics = read('docs/reference/metrics.md');

  test('security.md lists every audited action', () => {
    const actions = captures(sourcesIn('src/server/'), /\baction(?::| =) '([\w.]+)'/g);
    const listed = between(read('docs/operations/security.md'), '| Actions |', '\n\n');
    expectSameNames(codeSpans(listed), actions);
  });

  test('http-api.md lists every type of cluster event', () => {
    const types = quoted(between(read('src/cluster/admin/events.ts'), 'const eventTypes =', ';'));
    const section = between(read('docs/reference/http-api.md'), '### Cluster events', '\n#');
    expectSameNames(firstColumn(section).flatMap(codeSpans), types);
  });

  test.each([
    ['OperationLabel', '- `operation`:'],
    ['BatchedOperation', '- `operation` inside a batch:'],
    ['RequestOutcome', '- `outcome`:'],
  ])('metrics.md lists every label value of the type %s', (type, item) => {
    const values = quoted(between(read('src/server/metrics/ports.ts'), `type ${type} =`, ';'));
    expectSameNames(codeSpans(between(metrics, item, '.')), values);
  });

  test.each([
    ['flotilla_txn_reads_total', 'server/service/transactions/transactions.ts', 'reads'],
    ['flotilla_range_checks_total', 'server/service/transactions/ranges.ts', 'counts'],
    ['flotilla_storage_prefetches_total', 'storage/state/prefetcher.ts', 'counts'],
    ['flotilla_snapshots_ended_total', 'cluster/snapshot/snapshot-host.ts', '#ended'],
    ['flotilla_auth_requests_total', 'server/service/auth/access-control.ts', 'requests'],
    ['flotilla_audit_suppressed_total', 'server/service/auth/audit-log.ts', 'suppressed'],
    ['flotilla_quota_refusals_total', 'cluster/scheduler/quotas.ts', 'refusals'],
  ])('metrics.md lists every label value of %s', (metric, path, counters) => {
    const values = captures(between(read(`src/${path}`), `readonly ${counters}`, ';'), /(\w+): 0/g);
    const [_label, ...listed] = codeSpans(between(metrics, `| \`${metric}\` |`, '\n'));
    expectSameNames(listed, values);
  });

  test('monitoring.md lists every check of doctor', () => {
    const checks = captures(between(read('src/cli/doctor/run.ts'), 'const checks =', ';'), /^ +'?([\w-]+)/gm);
    expectSameNames(firstColumn(between(read('docs/operations/monitoring.md'), '## Doctor', '\n#')), checks);
  });

  test('errors.md lists every code of a process warning', () => {
    const codes = captures(
      ['src/client/', 'src/libraries/', 'src/embedded/', 'src/archive/'].map(sourcesIn).join(),
      /'(FLOTILLA_\w+)'/g,
    );
    const section = between(read('docs/reference/errors.md'), '## Warnings', '\n## ');
    expectSameNames(captures(section, /^\| `(\w+)`/gm), codes);
  });
});

function expectSameNames(listed: string[], inCode: string[]): void {
  expect(inCode).not.toEqual([]);
  expect(listed.toSorted()).toEqual([...new Set(inCode)].sort());
}

function sourcesIn(directory: string): string {
  const paths = files.filter((path) => path.startsWith(directory));
  return paths.map(read).join('\n');
}

/** The text after the first `start`, up to the next `end`. It is empty if `start` is missing. */
function between(text: string, start: string, end: string): string {
  return text.split(start)[1]?.split(end)[0] ?? '';
}

/** The first cell of each row of the section's table, without the header. */
function firstColumn(section: string): string[] {
  return captures(section, /^\| (.+?) \|/gm).slice(1);
}

function commandNames(command: Command): string[] {
  if (command.commands.length === 0) return [command.name()];
  return command.commands.flatMap(commandNames).map((name) => `${command.name()} ${name}`);
}

/** `name` is an exported name, or `Class.method`. */
function declares(source: string, name: string): boolean {
  const [owner, method] = name.split('.');
  const exported = `^export (async )?(class|function\\*?|const|interface) ${owner}\\b`;
  // The class ends at the first closing brace in the first column.
  return new RegExp(method === undefined ? exported : `${exported}.*\n(( .*)?\n)*?  (async )?${method}[(<]`, 'm').test(
    source,
  );
}

function resolves(page: string, link: string): boolean {
  const [path = '', anchor] = link.split('#');
  const target = path === '' ? page : join(dirname(page), decodeURIComponent(path));
  return existsSync(join(root, target)) && (anchor === undefined || anchors(target).includes(anchor));
}

/** The anchors that GitHub derives from a page's headings. */
function anchors(page: string): string[] {
  return captures(prose(page).toLowerCase(), /^#+ (.*)$/gm).map((heading) =>
    heading.replaceAll(/[^\p{L}\p{N}_ -]/gu, '').replaceAll(' ', '-'),
  );
}

test("the export of a duplicate cluster names its nodes, because FLOTILLA_SERVER also has the original's", () => {
  const [section] = captures(read('docs/operations/recovery.md'), /^## Two clusters have formed$(.*?)^## /gms);
  expect(section).toMatch(/^ *flotilla export --server \S+/m);
});
