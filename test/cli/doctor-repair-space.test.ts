/** `flotilla doctor` says beforehand if disk space would stop the repair of a lost node. */
import { expect, it } from 'vitest';
import { findingLines } from '../../src/cli/doctor/finding-lines.ts';
import { disk } from '../../src/cli/doctor/node-checks.ts';
import type { Observation } from '../../src/cli/doctor/observation.ts';
import type { NodeStatus } from '../../src/client/connect.ts';

const MiB = 2 ** 20;

interface Member {
  readonly spareMiB?: number;
  /** The node compresses its replicas to this share of their size. */
  readonly compressesTo?: number;
  readonly reportsNoSpace?: boolean;
  readonly host?: string;
  readonly fileSystemId?: string;
  readonly state?: NodeStatus['state'];
}

/** Each group is a partition of 100 MiB, and lists the digits of its nodes. The members are n1, n2 and so on. */
function observation(groups: readonly string[], members: readonly Member[], factor = 3): Observation {
  const nodes = members.map(({ host, state = 'up' }, at) => {
    return { nodeId: `n${at + 1}`, peer: `${host ?? `host${at}`}:1`, labels: {}, state };
  });
  const partitions = groups.map((digits) => {
    return { keys: 0, bytes: 100 * MiB, replicas: Array.from(digits, (digit) => ({ nodeId: `n${digit}` })) };
  });
  const stats = members.map(({ spareMiB = 1000, compressesTo, reportsNoSpace, fileSystemId }, at) => {
    const held = groups.filter((digits) => digits.includes(String(at + 1))).length;
    const replicaBytes = held * 100 * MiB * (compressesTo ?? 1);
    const space = { spareBytes: spareMiB * MiB, replicaBytes, compression: compressesTo !== undefined };
    const measured = { freeBytes: 2 ** 40, totalBytes: 2 ** 40, fileSystemId };
    return { id: `n${at + 1}`, disk: measured, ...(reportsNoSpace !== true && { space }) };
  });
  const status = { nodes, partitions, replication: { target: factor } };
  return { status, stats, probes: new Map(), progress: { waiting: [] } } as unknown as Observation;
}

const notesIn = (observed: Observation) => disk(observed).filter(({ advice }) => advice !== undefined);
const adviceFor = (...cluster: Parameters<typeof observation>) =>
  notesIn(observation(...cluster))
    .map(({ message }) => message.replace(/a repair after the loss of (.*) would wait for disk space/, '$1'))
    .join();

const fourGroups = ['123', '124', '134', '234'];
const full = { spareMiB: 0 };

it('is a finding of level ok, which is printed with its advice', () => {
  const findings = disk(observation(fourGroups, [{}, {}, {}, { spareMiB: 30 }]));
  expect(findings.map(({ level }) => level)).toEqual(['ok', 'ok']);
  expect(findings.map((finding) => ({ check: 'disk', ...finding })).flatMap(findingLines)).toEqual([
    'ok    disk          n1: 1.0 TiB of 1.0 TiB free (worst of 4 nodes)',
    'NOTE  disk          a repair after the loss of n1, n2 or n3 would wait for disk space: n4 needs 70 MiB more',
    expect.stringMatching(/^ {20}Enlarge these disks .*sizing\.md#space-for-a-repair/),
  ]);
});

it('names what each node lacks for its worst loss, and is silent once that is added', () => {
  const groups = [...fourGroups, '123', '125'];
  const small = [{ spareMiB: 99.5 }, {}, {}, { spareMiB: -10 }, { state: 'draining' }] as const;
  expect(adviceFor(groups, small)).toBe('n1, n2, n3 or n4: n1 needs 1 MiB more, n4 needs 210 MiB more');
  expect(adviceFor(groups, [{ spareMiB: 100 }, {}, {}, { spareMiB: 200 }, small[4]])).toBe('');
});

it('counts the space of a shared file system once', () => {
  const groups = ['123', '123'];
  const on = (fileSystemId: string) => ({ spareMiB: 150, fileSystemId });
  expect(adviceFor(groups, [full, full, full, on('a'), on('b')])).toBe('');
  expect(adviceFor(groups, [full, full, full, on('a'), on('a')])).toBe(
    'n1, n2 or n3: n4 needs 50 MiB more on the file system that it shares with n5',
  );
});

it('spreads the replicas over the nodes that have space', () => {
  const groups = ['123', '123', '123'];
  expect(adviceFor(groups, [full, full, full, { spareMiB: 100 }, { spareMiB: 200 }])).toBe('');
  expect(adviceFor(groups, [full, full, full, { spareMiB: 100 }, { spareMiB: 150 }])).toMatch(
    /: n5 needs 50 MiB more$/,
  );
});

it('keeps the space of a node for the replicas that can go nowhere else', () => {
  // After the loss of n1, the first group fits on n4 or n5, and the second only on n4.
  const members = [{}, { state: 'draining' }, { state: 'draining' }, { spareMiB: 150 }, { spareMiB: 100 }] as const;
  expect(adviceFor(['123', '125'], members)).toBe('');
});

it('respects the limit per host', () => {
  const [a, b, c] = [{ host: 'a' }, { host: 'b' }, { host: 'c' }];
  expect(adviceFor(['123'], [a, b, c, { ...a, ...full }, b])).toBe('n1: n4 needs 100 MiB more');
  // On too few hosts there is no limit.
  expect(adviceFor(['123'], [a, b, b, { ...a, ...full }, b])).toBe('');
});

it('counts on no node that is down, draining or removed', () => {
  for (const state of ['down', 'draining', 'removed'] as const) {
    expect(adviceFor(['123'], [{}, {}, {}, full, { state }])).toBe('n1, n2 or n3: n4 needs 100 MiB more');
  }
});

it('counts the compressed size only if the receiver and every sender compress', () => {
  const compressing = { compressesTo: 0.25, spareMiB: 10 };
  const three = [compressing, compressing, compressing];
  expect(adviceFor(['123'], [...three, compressing])).toBe('n1, n2 or n3: n4 needs 15 MiB more');
  expect(adviceFor(['123'], [...three, { spareMiB: 10 }])).toBe('n1, n2 or n3: n4 needs 90 MiB more');
  const roomy = { ...compressing, spareMiB: 30 };
  expect(adviceFor(['123'], [{ reportsNoSpace: true }, compressing, compressing, roomy])).toBe(
    'n2 or n3: n4 needs 70 MiB more',
  );
});

it.each<[string, ...Parameters<typeof observation>]>([
  ['every node holds every partition', ['123'], [full, full, full]],
  ['a lost replica has no copy', ['1', '2'], [full, full], 1],
  ['the partition would have no majority', ['12'], [full, full, full]],
  ['a move has already added the replacement', ['1234'], [full, full, full, full, full]],
  ['the receiver reports no space', ['123'], [full, full, full, { reportsNoSpace: true }]],
])('says nothing if %s', (_, ...cluster) => {
  expect(adviceFor(...cluster)).toBe('');
});

it('says nothing while a change waits for space, which another check reports', () => {
  const observed = observation(['123'], [{ state: 'down' }, {}, {}, full]);
  const waitingFor = (cause: string) => ({ ...observed, progress: { waiting: [{ cause }] } }) as unknown as Observation;
  expect(notesIn(waitingFor('no_link'))).toHaveLength(1);
  expect(notesIn(waitingFor('disk_space'))).toEqual([]);
});

it('says nothing while the size of a partition is unknown', () => {
  const observed = observation(['123'], [{}, {}, {}, { spareMiB: -10 }]);
  const partitions = observed.status.partitions.map(({ bytes: _bytes, ...partition }) => partition);
  expect(notesIn({ ...observed, status: { ...observed.status, partitions } })).toEqual([]);
});
