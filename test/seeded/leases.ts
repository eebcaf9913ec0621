/** Stories for the seeded bugs in leases. */
import { Partition, put } from '../core/kv/partition.ts';
import { putPastDeposedHome, revokePastDeposedLeader } from '../server/node/deposed-world.ts';
import { revokeDuringPut, revokeWhileCleanupsFail } from '../server/node/lease-world.ts';
import type { Story } from './story.ts';

const id = { home: 1, revision: 1 };

function withLease(): Partition {
  const partition = new Partition();
  partition.apply({ type: 'lease', step: 'grant', home: 1, ttlMs: 1000, owner: '' }, { logTime: 1000 });
  return partition;
}

export const stories: readonly Story[] = [
  {
    bug: 'expiry-unchecked',
    title: 'a renewal is applied just before the expiry that the leader proposed',
    run() {
      const partition = withLease();
      partition.apply({ type: 'lease', step: 'renew', ids: [id], owner: undefined }, { logTime: 2000 });
      partition.apply({ type: 'lease', step: 'expire', ids: [id] }, { logTime: 2000 });
      return partition.leases.get('1-1')?.state;
    },
    without: 'active',
    planted: 'ended',
  },
  {
    bug: 'revoke-by-key',
    title: 'a key is written again without its lease, which then ends',
    run() {
      const partition = withLease();
      partition.apply(put('k', 'leased', { lease: id }));
      partition.apply(put('k', 'detached'));
      partition.apply({ type: 'lease', step: 'end', ids: [id], owner: undefined });
      partition.apply({ type: 'lease', step: 'detach', keys: [Buffer.from('k')], forget: [id] });
      return partition.value('k');
    },
    without: 'detached',
    planted: undefined,
  },
  {
    bug: 'failed-cleanup-counted',
    title: 'three revocations share a cleanup, which fails',
    run: revokeWhileCleanupsFail,
    without: { outcomes: ['refused', 'refused', 'refused'], keysLeft: 3 },
    planted: { outcomes: ['revoked', 'revoked', 'revoked'], keysLeft: 3 },
  },
  {
    bug: 'revoke-trusts-guess',
    title: 'a put is committed between the first listing and the end of its lease',
    run: revokeDuringPut,
    without: { outcome: 'revoked', keysLeft: 0 },
    planted: { outcome: 'revoked', keysLeft: 1 },
  },
  {
    bug: 'revoke-lists-anywhere',
    title: 'the end of a lease reaches the new leader, and its listing the deposed one',
    run: revokePastDeposedLeader,
    without: { outcome: 'revoked', keysLeft: 0 },
    planted: { outcome: 'revoked', keysLeft: 1 },
  },
  {
    bug: 'lease-absent-tentatively',
    title: 'a put asks the deposed leader of the home for a new lease',
    run: putPastDeposedHome,
    without: 'put',
    planted: 'rejected',
  },
];
