/** How a member's labels change. An edit names only some labels, so those that were recorded otherwise stay. */
import { trimmedLabels } from '../../topology/labels.ts';
import type { NodeDescriptor } from '../map/descriptors.ts';
import type { MapNode } from '../map/partition-map.ts';

export type DescriptorLabels = NodeDescriptor['labels'];

/** Changed labels are recorded after this long without a further change. A rolling restart takes less per node. */
export const labelsSettleMs = 60_000;

/** An empty value stands for a missing label. Surrounding spaces are dropped. */
export function labelOf(labels: DescriptorLabels, name: string): string {
  return Object.hasOwn(labels, name) ? (labels[name] ?? '').trim() : '';
}

export function filterLabels(
  labels: DescriptorLabels,
  keeps: (name: string, value: string) => boolean,
): DescriptorLabels {
  return Object.fromEntries(Object.entries(labels).filter(([name, value]) => keeps(name, value)));
}

/** Undefined if the edits change nothing. An empty value removes its label. */
export function editedLabels(labels: DescriptorLabels, edits: DescriptorLabels = {}): DescriptorLabels | undefined {
  const changes = filterLabels(trimmedLabels(edits), (name, value) => labelOf(labels, name) !== value);
  if (Object.keys(changes).length === 0) return undefined;
  return filterLabels({ ...labels, ...changes }, (name) => changes[name] !== '');
}

/** A wiped member keeps the labels that its request omits. A removed one does so only at the same address. */
export function labelsAtJoin(node: NodeDescriptor, known: MapNode | undefined): DescriptorLabels {
  const isReturning = known !== undefined && (known.standing !== 'removed' || known.peer === node.peer);
  const labels = trimmedLabels({ ...(isReturning && known.labels), ...node.labels });
  return filterLabels(labels, (name, value) => value !== '' || (name !== 'zone' && name !== 'host'));
}
