/** How many hosts may fail, according to `flotilla doctor`. */
import { expect, it } from 'vitest';
import { hosts } from '../../src/cli/doctor/host-check.ts';
import type { Observation } from '../../src/cli/doctor/observation.ts';

interface Setup {
  /** `a1` has the address `a.test`. */
  readonly nodes: string;
  readonly partitions: readonly string[];
  readonly metadata?: string;
  readonly down?: string;
  readonly address?: string;
  readonly labelled?: boolean;
}

function finding({ nodes, partitions, metadata, down = '', address, labelled = false }: Setup): string {
  const group = (holders: string) => ({
    replicas: holders.split(' ').map((nodeId) => ({ nodeId, state: down.includes(nodeId) ? 'down' : 'ok' })),
  });
  const status = {
    nodes: nodes.split(' ').map((nodeId) => {
      const host = address ?? `${nodeId.charAt(0)}.test`;
      return { nodeId, http: `http://${host}:1`, peer: `${host}:2`, labels: labelled ? { host: nodeId } : {} };
    }),
    partitions: partitions.map(group),
    metadata: group(metadata ?? partitions[0]!),
    replication: { target: 3 },
  };
  return hosts({ status } as unknown as Observation)
    .flatMap((one) => Object.values<string>(one))
    .join(' | ');
}

const six = 'a1 a2 b1 b2 c1 c2';
const three = { nodes: 'a1 a2 a3', partitions: ['a1 a2 a3'] };

it.each<[Setup, RegExp]>([
  [{ nodes: six, partitions: ['a1 b1 c1', 'a2 b2 c2'] }, /^ok \| 1 of 3 hosts may fail$/],
  [
    { nodes: six, partitions: ['a1 b1 c1', 'a2 b2 c2'], down: 'c2' },
    /^warn \| no host may fail: losing one can stop 1 of 2 partitions \|/,
  ],
  [{ nodes: six, partitions: ['a1 a2 b1 b2 c1'] }, /^ok \| 1 of 3 hosts/],
  [{ nodes: 'a1 b1 c1 d1 e1', partitions: ['a1 b1 c1 d1 e1'] }, /^ok \| 2 of 5 hosts/],
  [{ nodes: six, partitions: ['a1 a2 c1', 'a2 b2 c2'] }, /^warn \| no host may fail.* 1 of 2 partitions.*flotilla ops/],
  [{ nodes: 'a1 a2 b1', partitions: ['a1 a2 b1'] }, /^warn .*span only 2 hosts/],
  [
    { nodes: six, partitions: ['a1 b1 c1'], metadata: 'a2 b2 c2', down: 'c2' },
    /^warn \| no host may fail: losing one can stop the metadata group \|/,
  ],
  [{ nodes: six, partitions: ['a1 b1 c1'], metadata: 'a1 a2 c2' }, /^warn .*a majority in the metadata group/],
  [three, /^warn .*span only 1 host\./],
  [{ ...three, labelled: true }, /^ok \| 1 of 3 hosts/],
  [{ ...three, address: '127.0.0.1' }, /^ok \| everything runs on one host/],
])('%j', (setup, expected) => {
  expect(finding(setup)).toMatch(expected);
});
