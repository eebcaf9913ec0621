/** The feature level that a build needs to apply a command. It is derived independently of the server's checks. */
import { baseLevel, featureLevels } from '../../../../base/feature-levels.ts';
import { requestNames, decodeCommand } from '../../../../core/kv/command.ts';
import type { Command, Operation } from '../../../../core/kv/commands/table.ts';
import { isSessionName } from '../../../../core/kv/sessions.ts';

export function levelOfEntry(body: Buffer): number {
  const { stamp, command } = decodeCommand(body);
  return Math.max(
    levelOf(command),
    stamp.limitFactor > 1 ? featureLevels.limitFactor : baseLevel,
    requestNames(body).some(isSessionName) ? featureLevels.sessions : baseLevel,
  );
}

function levelOf(command: Command | Operation): number {
  switch (command.type) {
    case 'get':
    case 'delete':
    case 'sweep':
      return baseLevel;
    case 'put':
      if (command.keepLease === true) return featureLevels.keepLease;
      if (command.lease !== undefined) return featureLevels.leases;
      return command.keepTtl === true ? featureLevels.keepTtl : baseLevel;
    case 'increment':
      return command.keepLease === true ? featureLevels.incrementKeepLease : featureLevels.increment;
    case 'touch':
      return featureLevels.touch;
    case 'lease':
      return featureLevels.leases;
    case 'restore':
      return featureLevels.restore;
    case 'batch':
      return Math.max(baseLevel, ...command.items.map(({ operation }) => levelOf(operation)));
    case 'transaction':
      return Math.max(baseLevel, ...[...command.then, ...command.otherwise].map(levelOf));
    case 'two_phase': {
      const isTwoRounds = command.step === 'commit' || command.step === 'fence';
      const level = isTwoRounds ? featureLevels.twoRoundCommit : featureLevels.crossPartition;
      return 'share' in command ? Math.max(level, levelOf(command.share)) : level;
    }
    case 'split':
      return command.step === 'abandon' ? featureLevels.splitCancel : featureLevels.splits;
  }
}
