/** Whether a node holds more keys than its header cache covers, or more tables than it keeps open. */
import { FlotillaError } from '../../client/connect.ts';
import { formatCount } from '../terminal/progress.ts';
import { statsMissing } from './cluster-checks.ts';
import { orOk, skip, warn, type Check } from './finding.ts';

const MiB = 1024 * 1024;
/** A key takes 30 bytes of the header cache (see `cachedKeysMax`). The advice leaves room to grow by half. */
const advisedBytesPerKey = 1.5 * 30;

export const capacity: Check = ({ status: { partitions }, stats }) => {
  if (stats instanceof FlotillaError) return [statsMissing(stats)];
  const nodes = stats.flatMap(({ id, storage }) => {
    if (storage === undefined) return [];
    const hosted = partitions.filter(({ replicas }) => replicas.some(({ nodeId }) => nodeId === id));
    const keys = hosted.reduce((sum, partition) => sum + (partition.keys ?? 0), 0);
    const use = Math.max(keys / (storage.cachedKeysMax || 1), storage.tables / storage.openTablesMax);
    return { id, keys, use, ...storage };
  });
  const [fullest] = nodes.toSorted((one, other) => other.use - one.use);
  if (fullest === undefined) return [skip('no node reports it', 'Check it on the machines themselves.')];
  // Only a leader reports a partition's keys.
  const uncounted =
    partitions.some(({ leader }) => leader === null) &&
    skip('keys not counted while a partition has no leader', 'Run doctor again once it has one.');
  const problems = nodes.flatMap(({ id, keys, cachedKeysMax, tables, openTablesMax }) => [
    keys > cachedKeysMax &&
      warn(
        `${id}: ${formatCount(keys)} keys, but its header cache covers ${formatCount(cachedKeysMax)}`,
        `Writes slow down. Raise storage.headerCacheBytes to ${Math.ceil((keys * advisedBytesPerKey) / MiB) * MiB}, ` +
          'and the memory limit with it, or add nodes.',
      ),
    tables > openTablesMax &&
      warn(
        `${id}: ${formatCount(tables)} tables, but it keeps only ${formatCount(openTablesMax)} open`,
        'Reads slow down. Raise the open file limit (ulimit -n or LimitNOFILE) or storage.tableBytesMax, or add nodes.',
      ),
  ]);
  const keysText = `${formatCount(fullest.keys)} of ${formatCount(fullest.cachedKeysMax)} keys`;
  return orOk(
    [...problems, uncounted],
    `${fullest.id}: ${keysText}, ${formatCount(fullest.tables)} of ${formatCount(fullest.openTablesMax)} tables`,
  );
};
