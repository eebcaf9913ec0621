/** Stories for the seeded bugs in restores. */
import type { PartitionDescriptor } from '../../src/cluster/map/descriptors.ts';
import { revisionOf } from '../../src/core/kv/revision.ts';
import { put } from '../core/kv/partition.ts';
import { imported, RestoredPartition, steps } from '../core/kv/restored-partition.ts';
import { keysOf, sourceGeneration, Target } from '../server/node/restore-world.ts';
import type { Story } from './story.ts';

export const stories: readonly Story[] = [
  {
    bug: 'restore-same-generation',
    title: 'the source issued a fencing token after the backup, and a write follows the restore',
    run: async () => {
      const token = revisionOf(sourceGeneration, 1_000_000);
      const target = await Target.start();
      await target.restore('n1', 'a');
      const outcome = await target.finish(target.startPut('n1', 'lock'));
      if (outcome.type !== 'done' || outcome.result.type !== 'put') return outcome.type;
      return outcome.result.revision > token ? 'above the token' : 'below the token';
    },
    without: 'above the token',
    planted: 'below the token',
  },
  {
    bug: 'import-after-seal',
    title: 'an import is delivered again after a client has replaced its key',
    run: () => {
      const partition = new RestoredPartition();
      partition.run(1, steps.close, steps.load, imported('a'), steps.seal, steps.open);
      partition.apply(put('a', 'client'));
      partition.run(1, imported('a'));
      return partition.value('a');
    },
    without: 'client',
    planted: 'restored',
  },
  {
    bug: 'restore-opens-coordinator-first',
    title: 'the node of a committed restore dies when the first partition has opened, and the operator aborts',
    run: async () => {
      const target = await Target.start();
      const { nodes } = target;
      const isOpenAgain = ({ id }: PartitionDescriptor): boolean =>
        nodes.all.some((node) => {
          const record = node.replica(id)?.restoreRecord();
          return record?.phase === 'open' && record.backupId !== '';
        });
      void target.startRestore('n1', 'a');
      await nodes.untilEvent(() => nodes.world.map.partitions.some(isOpenAgain), 10_000);
      nodes.node('n1').kill();
      await target.abort('n2');
      return (await target.served('n2')).length === keysOf('a').length ? 'all keys' : 'some keys';
    },
    without: 'all keys',
    planted: 'some keys',
  },
];
