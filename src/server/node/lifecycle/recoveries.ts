/** What was begun anew by hand in this data directory is said at each start: whoever wonders about lost writes finds it in every log. */
import type { Logger } from '../../../base/logger.ts';
import { metadataPartition } from '../../../cluster/map/records.ts';
import { auditFile, readAudit, unfinishedRecovery } from '../../../storage/directory/recovery-audit.ts';

export function tellOfRecoveries(directory: string, logger: Pick<Logger, 'warn'>, requiresTokens = false): void {
  const unfinished = unfinishedRecovery(directory);
  for (const record of readAudit(directory)) {
    if (record.event !== 'begun') continue;
    const { at, decision, user, lost, partitions } = record;
    const told = {
      at,
      decision,
      user,
      lost: lost.map(({ nodeId }) => nodeId),
      partitions: partitions.map(({ partition }) => partition),
      audit: auditFile(directory),
    };
    logger.warn(told, 'partitions on this node went through a forced recovery after losing their majority');
    if (requiresTokens && told.partitions.includes(metadataPartition)) {
      logger.warn({ at, decision }, 'that recovery may have restored revoked tokens: review "flotilla token ls"');
    }
    if (record.at !== unfinished?.at) continue;
    logger.warn(
      { at, decision },
      'that recovery is incomplete: stop this node and run flotilla recover --unsafe again',
    );
  }
}
