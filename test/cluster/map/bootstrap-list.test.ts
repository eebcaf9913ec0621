/** The canonical encoding and the validation of the bootstrap list. */
import { expect, test } from 'vitest';
import {
  bootstrapProblems,
  describesSameCluster,
  encodeBootstrapList,
  bootstrapListDifference,
  parseBootstrapList,
} from '../../../src/cluster/map/bootstrap-list.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { BootstrapConfig } from '../../../src/config/config.ts';
import { bootstrap } from '../bootstrap/initial-members.ts';

test('the canonical text is frozen', () => {
  const list: BootstrapConfig = {
    replicationFactor: 1,
    partitions: 2,
    nodes: [
      { nodeId: 'n2', http: 'http://h2:1', peer: 'h2:2' },
      { nodeId: 'n1', peer: 'h1:2', http: 'http://h1:1', labels: { zone: 'a', host: 'x' } },
    ],
  };
  expect(encodeBootstrapList(list)).toBe(
    '{"version":1,"partitions":2,"replicationFactor":1,"nodes":[' +
      '{"nodeId":"n1","peer":"h1:2","http":"http://h1:1","labels":[["host","x"],["zone","a"]]},' +
      '{"nodeId":"n2","peer":"h2:2","http":"http://h2:1","labels":[]}]}',
  );
});

test('auto is stored as one partition and a label, which parsing removes', () => {
  const node = { nodeId: 'n1', peer: 'h1:2', http: 'http://h1:1', labels: { zone: 'a' } };
  const list: BootstrapConfig = { replicationFactor: 1, partitions: 'auto', nodes: [node] };
  const text = encodeBootstrapList(list);
  expect(text).toBe(
    '{"version":1,"partitions":1,"replicationFactor":1,"nodes":[' +
      '{"nodeId":"n1","peer":"h1:2","http":"http://h1:1","labels":[["_auto",""],["zone","a"]]}]}',
  );
  expect(parseBootstrapList(text)).toEqual({ type: 'founding', bootstrap: list });
  expect(parseBootstrapList(text.replace('"partitions":1', '"partitions":2')).type).toBe('unreadable');
});

test('an automatic factor is stored as the number that it begins with, and a label if that is 1', () => {
  const alone: BootstrapConfig = { ...bootstrap(1), replicationFactor: 'auto' };
  const text = encodeBootstrapList(alone);
  expect(text).toMatch(/"replicationFactor":1,.*"labels":\[\["_autoFactor",""\]\]/);
  expect(parseBootstrapList(text)).toMatchObject({ type: 'founding', bootstrap: alone });
  expect(describesSameCluster(text, encodeBootstrapList({ ...alone, replicationFactor: 1 }))).toBe(true);
  expect(encodeBootstrapList({ ...bootstrap(3), replicationFactor: 'auto' })).toBe(encodeBootstrapList(bootstrap(3)));
});

test('parsing returns the same list, with any label names', () => {
  const list = bootstrap(3, () => ({ zone: 'a', __proto__x: 'y', 7: 'seven' }));
  const parsed = parseBootstrapList(encodeBootstrapList(list));
  expect(parsed).toEqual({ type: 'founding', bootstrap: list });
});

test.each([
  ['not json', 'it is not a JSON object'],
  ['[]', 'it is not a JSON object'],
  ['{"version":2}', 'its version is 2, but this node supports 1'],
  ['{"version":1}', 'partitions, replicationFactor or nodes is missing'],
  ['{"version":1,"partitions":1,"replicationFactor":1,"nodes":[{}]}', 'a node in it is malformed'],
  [encodeBootstrapList(bootstrap(3)).replace('"partitions":12', '"partitions":0'), 'partitions is 0: expected'],
  [` ${encodeBootstrapList(bootstrap(3))}`, 'it is not in canonical form'],
])('%s is not accepted as a bootstrap list', (text, reason) => {
  const parsed = parseBootstrapList(text);
  expect(parsed.type === 'unreadable' && parsed.reason).toContain(reason);
});

test('all problems of a list are reported', () => {
  const [first, second] = bootstrap(2).nodes;
  if (!first || !second) throw new Error('two nodes expected');
  const wrong: BootstrapConfig = {
    partitions: 4097,
    replicationFactor: 3,
    nodes: [first, { ...second, peer: first.peer, http: first.http, nodeId: 'n 2' }],
  };
  expect(bootstrapProblems(wrong)).toEqual([
    'partitions is 4097: expected a whole number from 1 to 4096, or auto',
    'replicationFactor is 3, but only 2 initial members are listed',
    'node id "n 2": expected 1 to 64 of A-Z, a-z, 0-9, ".", "_", "-"',
    'peer 127.0.0.1:7101 is used by several nodes: n1, n 2',
    'http http://127.0.0.1:7001 is used by several nodes: n1, n 2',
  ]);
  expect(() => buildPartitionMap(wrong)).toThrow('partitions is 4097');
});

test.each([0, 2, 4, 9, 1.5])('a replication factor of %d is refused with the reason', (replicationFactor) => {
  expect(bootstrapProblems({ ...bootstrap(9), replicationFactor })).toEqual([
    `replicationFactor is ${replicationFactor}: expected 1, 3, 5 or 7 (an even number tolerates no more failures)`,
  ]);
});

test('a duplicate node id is refused', () => {
  const list = bootstrap(3);
  const nodes = list.nodes.map((node, i) => (i === 2 ? { ...node, nodeId: 'n1' } : node));
  expect(bootstrapProblems({ ...list, nodes })).toEqual(['nodeId n1 is listed 2 times']);
});

test('a difference between two lists is described', () => {
  const ours = bootstrap(3);
  const changed = (change: Partial<BootstrapConfig['nodes'][number]>): BootstrapConfig => ({
    ...ours,
    nodes: ours.nodes.map((node, i) => (i === 1 ? { ...node, ...change } : node)),
  });
  const difference = (theirs: BootstrapConfig): string | undefined =>
    bootstrapListDifference(encodeBootstrapList(ours), encodeBootstrapList(theirs));
  expect(difference(ours)).toBeUndefined();
  expect(difference({ ...ours, partitions: 24 })).toBe('partitions is 12 here and 24 there');
  expect(difference({ ...ours, replicationFactor: 1 })).toBe('replicationFactor is 3 here and 1 there');
  expect(difference(changed({ nodeId: 'n9' }))).toBe('initial member n2 is listed here but not there');
  expect(difference(bootstrap(4))).toBe('initial member n4 is listed there but not here');
  expect(difference(changed({ peer: 'h:1' }))).toBe('peer of n2 is 127.0.0.1:7102 here and h:1 there');
  expect(difference(changed({ labels: { zone: 'b' } }))).toBe('labels of n2 are {} here and {"zone":"b"} there');
  expect(bootstrapListDifference(encodeBootstrapList(ours), 'junk')).toContain(
    "the peer's bootstrap member list is invalid",
  );
});

test('a wiped member recognizes its cluster after its labels in the list were edited', () => {
  const listWith = (changes: object) => {
    const nodes = [{ nodeId: 'n1', http: 'http://a:1', peer: 'a:2', ...changes }];
    return encodeBootstrapList({ partitions: 1, replicationFactor: 1, nodes });
  };
  expect(describesSameCluster(listWith({}), listWith({ labels: { zone: 'a' } }))).toBe(true);
  expect(describesSameCluster(listWith({}), listWith({ peer: 'b:2' }))).toBe(false);
});
