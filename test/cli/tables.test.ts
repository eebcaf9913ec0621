/** Every table can be split at spaces, whatever its data, and keeps its released columns in their places. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { historyLines } from '../../src/cli/cluster/history-lines.ts';
import { eventLines, nodeLines, operationLines, partitionLines } from '../../src/cli/cluster/lines.ts';
import { statusLines } from '../../src/cli/cluster/status-lines.ts';
import { jobListLines, queueLines, scheduleLines, workerLines } from '../../src/cli/queue/lines.ts';
import { surveyLines } from '../../src/cli/recover/lines.ts';
import { table } from '../../src/cli/terminal/table.ts';
import { ok, startStub } from '../client/support/stub-node.ts';
import { withSlashes } from '../system.ts';
import { runInProcess } from './in-process.ts';
import { statusOf } from './zone-status.ts';

const at = new Date(0);
const time = at.toISOString();
const spaced = String.raw`a\u0020b`;

/** The heading and the rows, with one space between their words. */
const wordsOf = (lines: readonly string[]): string[] =>
  lines.filter((line) => line !== '').map((line) => line.trim().replaceAll(/\s+/g, ' '));

it('makes one word of every cell before the last', () => {
  const cells = ['', ' ', 'a b', 'a\tb\n', 'a\u00a0\u3000b', '{"a":"b c"}'];
  const [, row = ''] = table([
    [...cells.map(() => 'heading'), 'last'],
    [...cells, 'free text'],
  ]);
  const words = row.split(/\s+/);
  expect(words.slice(cells.length)).toEqual(['free', 'text']);
  expect([words[0], JSON.parse(words[5]!)]).toEqual(['-', { a: 'b c' }]);
});

it('is the only way to align columns, apart from those that are listed here', () => {
  const root = fileURLToPath(new URL('../../src/cli', import.meta.url));
  const files = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.ts'));
  const padding = files.filter((name) => readFileSync(join(root, name), 'utf8').includes('.padEnd('));
  // They print rows as they come, or have fixed widths. Only `config` has a user's text before its last column.
  // The check of released columns finds only the calls of `table`, so add a new one to `print-tables.js` by hand.
  const others = ['backup/inspect-run.ts', 'doctor/finding-lines.ts', 'program.ts', 'terminal/progress.ts'];
  expect(padding.map(withSlashes).sort()).toEqual([...others, 'terminal/table.ts'].sort());
});

it('config has one word for each value', async () => {
  const { stdout } = await runInProcess(['config', '--data', 'a b']);
  expect(stdout).toMatch(/^dataDir +"\S*a\\u0020b" +\S/m);
});

const status = statusOf(['n1', 'n1']);
const node = { ...status.nodes[0]!, http: 'h:1', peer: 'h:2', holdsMetadata: true, labels: { zone: 'a b', rack: '7' } };

it.each<[string, () => readonly string[], string[]]>([
  [
    'node ls',
    () => nodeLines([node]),
    ['node state API peer leads replicas labels', `n1 up h:1 h:2 0 1 zone=${spaced} rack=7`],
  ],
  [
    'status',
    () => statusLines({ ...status, nodes: [node] }).slice(1, 3),
    ['node state API leads replicas zone', `n1 up h:1 0 1 ${spaced}`],
  ],
  [
    'partition ls',
    () => partitionLines([{ ...status.partitions[0]!, keys: 2, bytes: 3400 }, status.partitions[0]!]),
    ['partition leader term keys bytes unit replicas', '1 n1 1 2 3.4 kB n1', '1 n1 1 ? ? - n1'],
  ],
  [
    'ops',
    () => {
      const move = { partition: 1, reason: 'join', step: 'catch_up', progress: 0.5, lag: 2, since: at } as const;
      return operationLines([{ ...move, from: [], to: ['n1', 'n2'], blockedBy: 'n2 is down' }]);
    },
    ['partition reason from to step done lag since blocked by', `1 join - n1,n2 catch_up 50% 2 ${time} n2 is down`],
  ],
  [
    'history',
    () => historyLines({ samples: [{ at, total: {}, unreachable: ['n2'] }], partitions: [], missing: [] } as never),
    ['time operations/s errors/s p99-ms fsync-p99-ms unreachable', `${time} - - - - n2`, 'no partition is busy'],
  ],
  [
    'queue list',
    () => {
      const counts = { waiting: 1, delayed: 2, active: 3, dead: 4 };
      return queueLines([{ queue: 'a b/q', name: 'q', counts, oldestWaitMs: undefined, paused: false, workers: [] }]);
    },
    ['QUEUE WAITING DELAYED ACTIVE DEAD OLDEST WORKERS PAUSED', `${spaced}/q 1 2 3 4 - 0 no`],
  ],
  [
    'queue jobs',
    () => jobListLines([{ id: 'a b', state: 'dead', attempts: 1, data: '"a b"', error: 'no route', key: 'k' }]),
    ['ID STATE ATTEMPTS TIME DATA ERROR KEY', `${spaced} dead 1 - "${spaced}" no_route k`],
  ],
  [
    'the workers of queue show',
    () => workerLines([{ id: 'w', host: '', pid: 1, concurrency: 2 }]),
    ['WORKER HOST PID CONCURRENCY', 'w - 1 2'],
  ],
  [
    'the schedules of queue show',
    () => scheduleLines([{ name: 'a b', cron: '0 9 * * *', timeZone: 'UTC', nextAt: at }] as never),
    ['SCHEDULE REPEATS NEXT', `${spaced} 0_9_*_*_*_(UTC) ${time}`],
  ],
  [
    'recover',
    () => {
      const replica = { partition: 1, lastIndex: 9, lastTerm: 2, appliedIndex: 8, keys: 3, bytes: 40 };
      const configuration = { voters: [0, 1], votersOutgoing: [], hosts: new Map(['n1', 'n2'].entries()) };
      return surveyLines({ replicas: [{ ...replica, configuration }] } as never);
    },
    ['partition voters last-index last-term committed keys bytes unit', '1 n1,n2 9 2 8 3 40 B'],
  ],
])('the columns of %s', (_, lines, expected) => {
  expect(wordsOf(lines())).toEqual(expected);
});

it.each<[string, object, string[]]>([
  [
    'role ls',
    { roles: [{ name: 'r', read: [''], write: ['a b', 'c'], rate: 5, builtIn: false }] },
    ['ROLE READ WRITE NOTE', `r all "${spaced}","c" 5 operations/s`],
  ],
  [
    'token ls',
    { tokens: [{ id: 't', name: 'a b', roles: ['r', 's'], createdAt: time }] },
    ['ID NAME ROLES CREATED EXPIRES RATE', `t ${spaced} r,s ${time} never -`],
  ],
])('the columns of %s', async (line, body, expected) => {
  const stub = await startStub(() => ok(body));
  onTestFinished(() => stub.close());
  const { stdout } = await runInProcess([...line.split(' '), '--server', stub.url, '--timeout', '60s']);
  expect(wordsOf(stdout.split('\n'))).toEqual(expected);
});

it('status names the nodes that hold the metadata group, if not all do', () => {
  expect(statusLines({ ...status, nodes: [node] }).join('\n')).not.toContain('metadata');
  const other = { ...node, nodeId: 'n2', holdsMetadata: false };
  expect(statusLines({ ...status, nodes: [node, other] })).toContain('replicas of the metadata group: n1');
});

it('ops and events call partition 0 the metadata group', () => {
  const move = { reason: 'join', step: 'waiting', progress: 0, lag: 0, since: at, from: [], to: ['n2'] } as const;
  expect(operationLines([{ ...move, partition: 0 }])[1]).toMatch(/^metadata +join/);
  const events = [0, 10].map((partition) => {
    return { id: 'e', at, type: 'election', partition, detail: `n1 leads partition ${partition} in term 2` } as const;
  });
  expect(wordsOf(eventLines(events)).slice(1)).toEqual([
    `${time} election n1 leads the metadata group in term 2`,
    `${time} election n1 leads partition 10 in term 2`,
  ]);
});

it('status says so if the nodes that it shows as down are running', () => {
  const nodes = [node, { ...node, nodeId: 'n2', state: 'down' as const }];
  expect(statusLines({ ...status, nodes }).join('\n')).not.toContain('incomplete');
  const links = [{ from: 'n1', to: ['n2'], isOneWay: true }];
  expect(statusLines({ ...status, nodes }, links).join('\n')).toContain('this report is incomplete: ask n2 instead');
});
