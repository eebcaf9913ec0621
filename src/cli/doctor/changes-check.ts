/** Whether a drain, a repair or another change of the cluster is getting nowhere. */
import { describeWaiting } from '../../api/texts/waiting-text.ts';
import { FlotillaError } from '../../client/flotilla-error.ts';
import { countOf } from '../terminal/report.ts';
import { orOk, skip, warn, type Check } from './finding.ts';

export const changes: Check = ({ progress }) => {
  if (progress instanceof FlotillaError) {
    return progress.code === 'forbidden'
      ? [skip('the token may not read statistics', 'Use a token with the monitor role.')]
      : [skip(`no list of changes: ${progress.detail}`, 'Run doctor again once the metadata group has a leader.')];
  }
  const { operations, partitioning, waiting } = progress;
  const blocked = [partitioning, ...partitioning.splits].map((one) => one.blockedBy);
  // The check of the partitions reports the splits that are blocked.
  const unreported = waiting.filter(({ type, detail }) => type !== 'split' || !blocked.includes(detail));
  return orOk(
    unreported.map((change) => warn(describeWaiting(change), change.remedy)),
    operations.length === 0 ? 'no drain, repair or move waits' : `${countOf(operations.length, 'move')} in progress`,
  );
};
