/** Describes a cluster change that waits, for the command line and the console. */
import { nameGroup } from '../../topology/replication.ts';

interface WaitingSubject {
  readonly subject: string;
  readonly partitions: readonly number[];
  readonly detail: string;
}

const namedPartitionsMax = 5;

/** For example "the drain of n2 waits in partitions 1, 3 and the metadata group: n4 is low on disk space". */
export function describeWaiting({ subject, partitions, detail }: WaitingSubject): string {
  return `${subject} waits${partitions.length === 0 ? '' : ` in ${nameGroups(partitions)}`}: ${detail}`;
}

export function nameGroups(groups: readonly number[]): string {
  const ids = groups.filter((id) => id !== 0);
  const data = ids.length > namedPartitionsMax ? `${ids.length} partitions` : `partitions ${ids.join(', ')}`;
  const names = ids.length > 1 ? [data] : ids.map(nameGroup);
  return [...names, ...(groups.includes(0) ? [nameGroup(0)] : [])].join(' and ');
}
