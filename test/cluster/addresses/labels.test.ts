/** When the controller records the labels that members announce. */
import { expect, test } from 'vitest';
import { editedLabels, labelsAtJoin, type DescriptorLabels } from '../../../src/cluster/addresses/label-edits.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { fourNodes, type ControllerWorld } from '../controller/controller-world.ts';
import { nodeRecord } from '../metadata/samples.ts';

function announce(world: ControllerWorld, name: string, labelEdits: DescriptorLabels): void {
  const { nodeId, http, peer } = world.map.node(name as NodeId)!;
  world.map.setAnnounced(nodeId, { http, peer, labelEdits });
  world.controller.wake();
}

const zones = ({ map }: ControllerWorld) => map.nodes.map(({ labels }) => labels['zone'] ?? '-').join('');

test('changes of initial and joined members are recorded in one write, a minute after the last', async () => {
  const world = await fourNodes();
  for (const [name, zone] of Object.entries({ n1: 'a', n2: 'b', n4: 'a' })) {
    announce(world, name, { zone });
    await world.rest(50_000);
    expect(world.written).toEqual([]);
  }
  await world.rest();
  expect(zones(world)).toBe('ab-a');
  expect(new Set([...world.state.nodes.values()].map(({ revision }) => revision)).size).toBe(1);
});

test('there is no wait once every member has changed, and the planner then separates the zones', async () => {
  const world = await fourNodes();
  for (const [name, zone] of Object.entries({ n1: 'a', n2: 'b', n3: 'c', n4: 'a' })) announce(world, name, { zone });
  await world.rest();
  expect(zones(world)).toBe('abca');
  expect(world.loads()).toMatchObject({ n2: world.groups.size, n3: world.groups.size });
});

test('a member in a crash loop does not delay the others, and a withdrawn change is not recorded', async () => {
  const world = await fourNodes();
  announce(world, 'n1', { zone: 'a' });
  announce(world, 'n3', { zone: 'typo' });
  for (let round = 0; round < 4; round++) {
    announce(world, 'n2', { zone: 'b' });
    await world.rest(9000);
    announce(world, 'n2', {});
    announce(world, 'n3', { zone: '' });
    await world.rest(9000);
  }
  expect(zones(world)).toBe('ab--');
});

test('edits add, change and remove labels, whatever their names', () => {
  const edits = { zone: 'b', rack: '', constructor: 'c' };
  expect(editedLabels({ host: 'h', zone: 'a', rack: 'r' }, edits)).toEqual({ host: 'h', zone: 'b', constructor: 'c' });
  expect(editedLabels({ zone: 'a', ssd: '' }, { zone: 'a', ssd: '', toString: '' })).toBeUndefined();
});

test('a wiped member keeps the labels that it omits, but another machine under a removed name does not', () => {
  const known = nodeRecord('n2', { labels: { host: 'h', zone: 'a' } });
  const asking = (labels: DescriptorLabels) => nodeRecord('n2', { labels, peer: 'other:2' });
  expect(labelsAtJoin(asking({ zone: 'b' }), known)).toEqual({ host: 'h', zone: 'b' });
  expect(labelsAtJoin(asking({ zone: '', ssd: '' }), known)).toEqual({ host: 'h', ssd: '' });
  expect(labelsAtJoin(asking({}), { ...known, standing: 'removed' })).toEqual({});
});
