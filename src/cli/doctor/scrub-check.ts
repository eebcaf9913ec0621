/** Whether every replica has been compared with its peers in time. */
import { FlotillaError, type NodeStats } from '../../client/connect.ts';
import { formatWait } from '../queue/lines.ts';
import { statsMissing } from './cluster-checks.ts';
import { orOk, warn, type Check, type Finding } from './finding.ts';

export const scrubs: Check = ({ stats }) => {
  if (stats instanceof FlotillaError) return [statsMissing(stats)];
  return orOk(stats.map(overdueOn), 'no node reports an overdue scrub');
};

function overdueOn({ id, overdueScrubs }: NodeStats): Finding | undefined {
  if (overdueScrubs === undefined) return undefined;
  const { count, partition, ageMs, cause, detail } = overdueScrubs;
  const group = partition === 0 ? 'the metadata group' : `partition ${partition}`;
  const others = count > 1 ? `, and ${count - 1} more are overdue` : '';
  const overdue = `${id}: ${group} has not been scrubbed for ${formatWait(ageMs)}${others}`;
  const why = detail === undefined ? '' : `: ${detail}`;
  if (cause === 'slow') {
    return warn(
      `${overdue}; the scrub advances, but too slowly`,
      'Raise scrub.bytesPerSecondMax or scrub.everyMs on all nodes, and check for a slow disk.',
    );
  }
  if (cause === 'left_out') {
    return warn(`${overdue}; scrubs end without this node${why}`, `Check the disk and the network of ${id}.`);
  }
  if (detail !== undefined) {
    return warn(
      `${overdue}; the last attempt failed${why}`,
      'A scrub needs a steady leader and a majority with working disks. Repair those, and it continues by itself.',
    );
  }
  return warn(
    `${overdue}; no leader has reported a cause`,
    'Check that it has a leader, which runs this release with the same scrub.everyMs. If so, raise scrub.bytesPerSecondMax.',
  );
}
