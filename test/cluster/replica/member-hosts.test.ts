/** A replica's messages are accepted only from the node that hosts it. */
import { expect, test } from 'vitest';
import type { Configuration, ReplicaId } from '../../../src/core/raft/types.ts';
import { MemberHosts } from '../../../src/cluster/replica/member-hosts.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';

const id = (replicaId: number): ReplicaId => replicaId as ReplicaId;
const node = (nodeId: string): NodeId => nodeId as NodeId;

/** `givenOut` is the highest id allocated by a configuration that this member knows to be committed. */
function founded(givenOut = 2): MemberHosts {
  const members = [
    { replicaId: id(1), nodeId: node('n1') },
    { replicaId: id(2), nodeId: node('n2') },
  ];
  return new MemberHosts(members, () => id(givenOut));
}

function configuration(hosts: readonly (readonly [number, string])[]): Configuration {
  const voters = hosts.map(([replicaId]) => id(replicaId));
  const byId = new Map(hosts.map(([replicaId, host]) => [id(replicaId), host]));
  const replicaIdMax = id(Math.max(...voters));
  return { voters, votersOutgoing: [], learners: [], replicaIdMax, generation: 1, hosts: byId };
}

test('a member is accepted only from its own node', () => {
  const hosts = founded();
  expect(hosts.accepts(id(2), node('n2'))).toBe(true);
  expect(hosts.accepts(id(2), node('n3'))).toBe(false);
  expect(hosts.hostOf(id(2))).toBe('n2');
});

test('an unknown replica is accepted and can get responses, from then on only on that node', () => {
  const hosts = founded();
  expect(hosts.hostOf(id(7))).toBeUndefined();
  expect(hosts.accepts(id(7), node('n4'))).toBe(true);
  expect(hosts.hostOf(id(7))).toBe('n4');
  expect(hosts.accepts(id(7), node('n3'))).toBe(false);
});

test('a configuration overrides the first sender', () => {
  const hosts = founded(7);
  hosts.accepts(id(7), node('n3'));
  hosts.learn(
    configuration([
      [1, 'n1'],
      [7, 'n4'],
    ]),
  );
  expect(hosts.hostOf(id(7))).toBe('n4');
  expect(hosts.accepts(id(7), node('n3'))).toBe(false);
  expect(hosts.accepts(id(7), node('n4'))).toBe(true);
});

test('a sender is accepted if an uncommitted entry here gave its id to another node', () => {
  const hosts = founded();
  hosts.learn(
    configuration([
      [1, 'n1'],
      [3, 'n5'],
    ]),
  );
  expect(hosts.accepts(id(3), node('n2'))).toBe(true);
  expect(hosts.hostOf(id(3))).toBe('n2');
  expect(hosts.accepts(id(2), node('n5'))).toBe(false);
});

test('a removed member is still known, so that it can be notified', () => {
  const hosts = founded();
  hosts.learn(configuration([[1, 'n1']]));
  expect(hosts.hostOf(id(2))).toBe('n2');
  expect(hosts.accepts(id(2), node('n2'))).toBe(true);
});

test('a node that invents replicas cannot exhaust memory or lock out a member', () => {
  const hosts = founded();
  for (let replicaId = 100; replicaId < 1100; replicaId += 1) hosts.accepts(id(replicaId), node('n4'));
  expect(hosts.accepts(id(1100), node('n4'))).toBe(false);
  expect(hosts.hostOf(id(1099))).toBeUndefined();
  hosts.learn(configuration([[1099, 'n3']]));
  expect(hosts.accepts(id(1099), node('n3'))).toBe(true);
  expect(hosts.accepts(id(1), node('n1'))).toBe(true);
});
