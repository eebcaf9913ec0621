/** What `doctor` and `status` say about `placement.leaderZones`. The first node of a group leads it. */
import { expect, test } from 'vitest';
import { statusLines } from '../../src/cli/cluster/status-lines.ts';
import { unfitNodeFindings } from '../../src/cli/doctor/leader-fitness-check.ts';
import { leaderZoneFindings } from '../../src/cli/doctor/leader-zones-check.ts';
import { statusOf } from './zone-status.ts';

function findings(groups: string[], ...settings: string[][]): string {
  const stats = settings.map((leaderZones, at) => ({ id: `n${at + 1}`, reachable: true, version: '1', leaderZones }));
  const found = leaderZoneFindings({ status: { ...statusOf(groups), leaderZones: settings[0]! }, stats });
  return found.map(({ level, message }) => `${level} ${message}`).join('\n');
}

const inA = ['a1 b1 c1', 'a1 b1 c1'];

test.for<[string, string[], string[][], RegExp]>([
  ['nothing without the setting', inA, [[], []], /^$/],
  [
    'the intended layout',
    inA,
    [
      ['a', 'b'],
      ['b', 'a'],
    ],
    /^ok every leader is in .*"a", "b"\)$/,
  ],
  ['a name that matches no node', inA, [['A']], /^warn .* names "A", but no node .*$/],
  ['leaders outside', inA, [['b']], /^warn nodes outside .* lead 1 partition and the metadata group$/],
  ['a partition without a replica there', [...inA, 'b1 c1 d1'], [['a']], /^warn .* has no replica of 1 partition,.*$/],
  ['different settings', inA, [['a'], [], ['a']], /^warn .* differs: "a" on n1, n3; empty on n2$/],
])('doctor reports %s', ([, groups, settings, expected]) => {
  expect(findings(groups, ...settings)).toMatch(expected);
});

test('status shows the zones as text', () => {
  const text = statusLines({ ...statusOf(inA), leaderZones: ['a', '\u001b[2J'] }).join('\n');
  expect(text).toContain('leader zones: a, ');
  expect(text).not.toContain('\u001b');
});

test('doctor warns once of each node that leaders stay off, also for a cause that it does not know', () => {
  const slow = { nodeId: 'n3', cause: 'slow', remainingMs: 14_200 };
  const stats = [
    { id: 'n1', reachable: true, unfitToLead: [slow] },
    { id: 'n2', reachable: true, unfitToLead: [slow, { nodeId: 'n4', cause: 'newer', remainingMs: 1 }] },
    { id: 'n3', reachable: true },
  ];
  expect(unfitNodeFindings({ stats })).toMatchObject([
    { level: 'warn', message: 'leaders stay off n3, because it responds much more slowly than its peers' },
    { level: 'warn', message: 'leaders stay off n4, because it is unfit to lead' },
  ]);
});
