/** Whether a node whose gets read the disk reads far more of it than they need. */
import { FlotillaError } from '../../client/connect.ts';
import { statsMissing } from './cluster-checks.ts';
import { orOk, warn, type Check } from './finding.ts';

const KiB = 1024;
/** Linux's default, and four table blocks. */
const readAheadBytesMax = 128 * KiB;
/** Any node prefetches a few keys after a start. While its data is in memory, the read-ahead costs nothing. */
const prefetchesMin = 10_000;

export const readAhead: Check = ({ stats }) => {
  if (stats instanceof FlotillaError) return [statsMissing(stats)];
  return orOk(
    stats.map(({ id, diskReads }) => {
      const { readAheadBytes = 0, prefetches = 0 } = diskReads ?? {};
      return (
        readAheadBytes > readAheadBytesMax &&
        prefetches >= prefetchesMin &&
        warn(
          `${id}: gets read the disk, whose read-ahead is ${readAheadBytes / KiB} KiB`,
          'Each such get can read that much. Lower it and restart the node: blockdev --setra 128 DEVICE sets 64 KiB.',
        )
      );
    }),
    'no node is known to read a disk with a large read-ahead',
  );
};
