/** Logs this directory's forced recoveries at every start, so that any log explains the writes that they lost. */
import type { Logger } from '../../../base/logger.ts';
import { metadataPartition } from '../../../cluster/map/records.ts';
import { auditFile, readAudit, unfinishedRecovery } from '../../../storage/directory/recovery-audit.ts';

export function logRecoveries(directory: string, logger: Pick<Logger, 'warn'>, requiresTokens = false): void {
  const unfinished = unfinishedRecovery(directory);
  for (const record of readAudit(directory)) {
    if (record.event !== 'begun') continue;
    const { at, decision, user, lost, partitions } = record;
    const fields = {
      at,
      decision,
      user,
      lost: lost.map(({ nodeId }) => nodeId),
      partitions: partitions.map(({ partition }) => partition),
      audit: auditFile(directory),
    };
    logger.warn(fields, 'partitions on this node went through a forced recovery after losing their majority');
    if (requiresTokens && fields.partitions.includes(metadataPartition)) {
      logger.warn({ at, decision }, 'that recovery may have restored revoked tokens: review "flotilla token ls"');
    }
    if (record.at !== unfinished?.at) continue;
    logger.warn(
      { at, decision },
      'that recovery is incomplete: stop this node and run flotilla recover --unsafe again',
    );
  }
}
