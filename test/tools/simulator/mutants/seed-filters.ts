/**
 * The seeds on which `npm run mutants` looks for each bug. A seed's parameters are known before it runs, so the
 * command skips those that lack the workload or the faults that a bug needs. The runs are those of `npm run sim`.
 */
import type { FaultKind } from '../faults/faults.ts';
import type { Swarm } from '../swarm.ts';
import type { SeededBug } from './mutants.ts';
import { spaceMutants } from './space.ts';
import { splitMutants } from './splits.ts';

type Filter = (swarm: Swarm) => boolean;

const has =
  (...kinds: readonly FaultKind[]): Filter =>
  ({ faults }) =>
    kinds.every((kind) => faults.includes(kind));
/** Each of these faults occurs about five times a minute or more. */
const often =
  (...kinds: readonly FaultKind[]): Filter =>
  (swarm) =>
    has(...kinds)(swarm) && swarm.faultEveryMs * swarm.faults.length < 10_000;
const restarts: readonly FaultKind[] = [
  'kill',
  'power cut',
  'kill all',
  'crash at start',
  'crash at install',
  'shutdown',
  'disk error',
  'full disk',
  'damage',
];

const neverRestarts: Filter = (swarm) => swarm.emptyEveryMs === 0 && !restarts.some((kind) => has(kind)(swarm));
const fewFaults: Filter = ({ faultEveryMs, quality }) => faultEveryMs > 2500 && quality.lossChance < 0.01;
const exactClocks: Filter = ({ clockDrift }) => clockDrift === 0;
const lateMessages: Filter = ({ quality }) => quality.stragglerChance > 0.03 && quality.stragglerMs > 200;
const shortLogs: Filter = (swarm) =>
  swarm.logKeepEntries < 5 && swarm.compactEntriesMin < 5 && swarm.logBytesMax < 2000;
/** Marks outlast a delayed step. */
const longLogs: Filter = (swarm) => swarm.logKeepEntries > 20 && swarm.logBytesMax > 4000;
const onePartition: Filter = ({ partitions }) => partitions === 1;
const severalPartitions: Filter = ({ partitions }) => partitions > 1;
const spareNodes: Filter = ({ nodes, replicationFactor }) => nodes > replicationFactor;
const memberChanges: Filter = ({ memberChangeEveryMs: everyMs }) => everyMs > 0 && everyMs < 500;
const clusterChanges: Filter = ({ clusterChangeEveryMs: everyMs }) => everyMs > 0 && everyMs < 4000;
const factorChanges: Filter = ({ factorChangeEveryMs: everyMs }) => everyMs > 0 && everyMs < 5000;
const wipes: Filter = ({ emptyEveryMs }) => emptyEveryMs > 0 && emptyEveryMs < 10_000;
/** No other client wakes an isolated leader, and the others need only one vote to replace it. */
const quiesces: Filter = (swarm) =>
  swarm.quiesceTicks === 1 &&
  swarm.nodes === 3 &&
  !(swarm.archived || swarm.watched || swarm.transactional || swarm.leased || swarm.expiringSessions);
const watched: Filter = (swarm) => swarm.watched;
const leased: Filter = (swarm) => swarm.leased;
const backedUp: Filter = (swarm) => swarm.backedUp;
const archived: Filter = (swarm) => swarm.archived && swarm.logBytesMax > 4000;
const transactional: Filter = (swarm) => swarm.transactional && swarm.partitions > 2;
/** Every transaction with ranges first tries to commit as one entry. */
const oneEntry: Filter = (swarm) => swarm.transactional && swarm.partitions === 1;
const slowCopies: Filter = (swarm) => swarm.snapshotBytesPerSecondMax < 8000;
const cancelling: Filter = (swarm) => swarm.cancelsSplits;
const runs =
  (protocol: string): Filter =>
  ({ protocols }) =>
    protocols.includes(protocol);

const filters: Partial<Record<SeededBug, readonly Filter[]>> = {
  'old-term-counted': [often('kill all')],
  'matching-suffix-truncated': [lateMessages],
  'commit-beyond-verified': [often('isolate leader')],
  'notice-beyond-match': [watched],
  'duplicate-vote-counted': [
    ({ replicationFactor, quality }) => replicationFactor > 3 && quality.duplicateChance > 0.1,
  ],
  'read-before-noop': [often('kill all'), watched],
  'read-by-clock': [often('isolate leader')],
  'change-before-noop': [memberChanges, spareNodes, often('kill all')],
  'removed-replica-votes': [memberChanges, spareNodes, often('kill all')],
  'transfer-to-lagging': [often('transfer')],
  'compacted-prev-truncates': [shortLogs, lateMessages, onePartition],
  'quiesced-reads-without-quorum': [
    quiesces,
    often('isolate silent leader'),
    ({ partitions, backedUp, data }) => partitions > 2 && !backedUp && data.timed === 0,
  ],
  'term-and-vote-apart': [often('power cut', 'kill all')],
  'applied-index-apart': [often('kill all')],
  'fsync-error-swallowed': [often('disk error')],
  'install-state-before-index': [shortLogs, often('crash at install', 'kill')],
  'scan-skips-at-border': [({ data }) => data.scanEveryMs > 0 && data.scanEveryMs < 1500],
  'index-misses-writes': [({ keyIndex, data }) => keyIndex && data.scanEveryMs > 0 && data.scanEveryMs < 1500],
  'destroyed-without-tombstone': [memberChanges, spareNodes, often('kill all')],
  'digest-of-places': [shortLogs, ({ scrubEveryMs }) => scrubEveryMs > 0 && scrubEveryMs < 10_000],
  'dedup-not-in-snapshot': [shortLogs],
  'ttl-reset-at-leader-change': [neverRestarts, exactClocks, severalPartitions, often('isolate leader')],
  'expiry-by-local-clock': [often('clock jump'), exactClocks],
  'dead-id-founded-again': [clusterChanges, spareNodes, often('kill all')],
  'emptied-let-in-unpurged': [wipes],
  'emptied-not-buried': [wipes],
  'bootstrap-beside-cluster': [runs('lost-disks')],
  'rejoin-only-by-configuration': [runs('lost-disks')],
  'directory-before-group': [clusterChanges, spareNodes],
  'source-leaves-first': [clusterChanges, spareNodes],
  'retired-before-empty': [clusterChanges, spareNodes, often('kill')],
  'shrink-to-dead': [
    factorChanges,
    fewFaults,
    ({ nodes, replicationFactor, emptyEveryMs, faultEveryMs }) =>
      nodes === 5 && replicationFactor === 5 && emptyEveryMs > 15_000 && faultEveryMs > 3500,
  ],
  'doubt-by-target': [factorChanges, fewFaults, severalPartitions, ({ emptyEveryMs }) => emptyEveryMs === 0],
  'in-doubt-until-restart': [({ rot }) => rot, severalPartitions, often('kill all')],
  'watch-gap-at-leader-change': [watched, often('kill all')],
  'watch-repeats-after-resume': [watched],
  'watch-trusts-older-filter': [watched, spareNodes, fewFaults, ({ quality }) => quality.delayMsMax > 4],
  'watch-skips-for-older-filter': [watched, longLogs],
  'watch-over-snapshot': [watched, shortLogs],
  'watch-presumes-outcome': [watched],
  'increment-not-kept': [watched],
  'remote-revision-from-index': [watched, transactional, spareNodes],
  'whole-round-ignores-locks': [watched, transactional, severalPartitions, fewFaults],
  'whole-after-earlier-round': [watched, transactional, severalPartitions, fewFaults],
  'whole-write-before-finish': [watched, transactional, severalPartitions, fewFaults],
  'whole-commit-after-finish': [watched, transactional, severalPartitions, fewFaults],
  'whole-listing-splits-transaction': [watched, transactional, severalPartitions, fewFaults],
  'whole-starts-within-transaction': [watched, transactional, severalPartitions, fewFaults],
  'whole-repeats-after-resume': [watched, transactional, severalPartitions, fewFaults],
  'listing-stops-at-first-read': [watched, ({ quality }) => quality.delayMsMax > 4],
  'listing-skips-to-last-read': [watched, ({ quality }) => quality.delayMsMax > 4],
  'listing-skips-on-every-page': [watched, ({ quality }) => quality.delayMsMax > 4],
  'listing-page-not-updated': [watched, ({ quality }) => quality.delayMsMax > 4],
  'cut-one-round': [backedUp, severalPartitions, fewFaults],
  'cut-unconfirmed': [onePartition, quiesces, often('isolate silent leader')],
  'increment-omits-shares': [archived, transactional, fewFaults],
  'increment-keeps-leased': [archived, leased, fewFaults],
  'expiry-unchecked': [leased, exactClocks, fewFaults, ({ disk }) => disk.fsyncMsMax > 4],
  'revoke-by-key': [leased, fewFaults],
  'empty-listing-unconfirmed': [often('isolate leader'), ({ data }) => data.scanEveryMs > 0],
  'page-outlives-term': [fewFaults],
  'revoke-trusts-guess': [leased, fewFaults],
  'free-lock-unchecked': [leased, fewFaults],
  'joined-contenders': [leased, fewFaults],
  'grant-unchecked': [leased, fewFaults],
  'abort-alone': [transactional, fewFaults],
  'decide-without-record': [transactional, fewFaults],
  'late-commit': [transactional, fewFaults],
  'forget-early': [transactional, fewFaults],
  'read-past-lock': [transactional, fewFaults],
  'scan-past-lock': [transactional, fewFaults],
  'finish-keeps-orphans': [transactional, fewFaults],
  'finish-drops-ttl': [transactional, fewFaults],
  'cut-ignores-commits': [transactional, backedUp, fewFaults],
  'validate-before-prepare': [transactional, fewFaults, longLogs],
  'validate-past-lock': [transactional, fewFaults, longLogs],
  'guard-skips-unapplied': [oneEntry, longLogs, ({ quality }) => quality.delayMsMax > 4],
  'guard-not-forwarded': [oneEntry, fewFaults],
  'touch-unchecked': [transactional, fewFaults, longLogs],
  'lease-marks-read-later': [transactional, fewFaults, ({ keyIndex }) => !keyIndex],
  'stale-term-stamp': [
    quiesces,
    often('isolate silent leader'),
    ({ partitions, backedUp, data }) => partitions > 2 && !backedUp && data.timed === 0 && data.scanEveryMs > 0,
  ],
  'overlapping-collections': [transactional, fewFaults],
  'absent-unchecked': [transactional, fewFaults],
  'collect-past-lock': [transactional, fewFaults],
  'checked-before-prefetch': [({ coldReads, keyIndex }) => coldReads && !keyIndex, often('isolate leader')],
  'policy-never-ages': [runs('tokens'), ({ faults }) => faults.includes('split') || faults.includes('isolate leader')],
  'watch-outlives-token': [runs('tokens'), fewFaults],
  'staleness-across-terms': [runs('stale-reads'), often('kill all')],
  'catching-up-serves-first': [runs('stale-reads')],
  'session-recreated': [({ expiringSessions }) => expiringSessions],
  'changes-hide-compaction': [runs('diagnosis'), shortLogs],
  'writer-by-key': [runs('diagnosis'), longLogs, fewFaults],
  'sizes-forget-folder': [runs('diagnosis'), fewFaults],
  'load-by-interval': [runs('diagnosis'), fewFaults],
  'lease-page-skips': [runs('listings'), fewFaults],
  'revoke-all-skips-partition': [runs('listings'), often('isolate leader')],
  'chunk-unchecked': [runs('snapshots'), severalPartitions, fewFaults],
  'log-check-ignores-expiry': [runs('snapshots'), fewFaults, longLogs],
  'view-misses-delete': [runs('snapshots'), fewFaults],
  'view-past-lock': [runs('snapshots'), severalPartitions, fewFaults],
  'reopened-view-unchecked': [runs('snapshots'), fewFaults],
  'reopened-view-ignores-split': [runs('snapshots'), longLogs],
  'cut-view-without-shares': [runs('snapshots'), severalPartitions, fewFaults],
  'cut-view-expires-locked': [runs('snapshots'), severalPartitions, fewFaults],
  'dry-run-sets-partitions': [runs('operator'), fewFaults],
  'late-cancel-accepted': [runs('operator'), clusterChanges, spareNodes],
  'status-trusts-follower': [runs('operator'), often('isolate leader')],
  'events-by-observer': [runs('operator')],
  'rate-by-nominal-interval': [runs('operator')],
  'split-misses-attachments': [({ leased }) => leased, slowCopies],
  'split-abandons-narrowed': [cancelling],
  'split-cancel-undecided': [cancelling],
  'split-keeps-abandoned': [cancelling],
  'split-never-slows': [({ heavyWriters, imports }) => heavyWriters > 48 && !imports],
  'copy-size-uncompressed': [({ space }) => space !== undefined && space.compressedShare < 1],
  'restore-opens-coordinator-first': [runs('restore'), severalPartitions],
  'stop-checked-unmarked': [runs('stops'), fewFaults, ({ replicationFactor }) => replicationFactor === 3],
  'level-without-absent-member': [runs('upgrade'), fewFaults],
};

/** Only faults that aim find these. The filters of the other bugs were tuned without them. */
const needAim: readonly SeededBug[] = ['page-outlives-term'];

const needSplits: readonly SeededBug[] = ['reopened-view-ignores-split'];

/** Runs with many partitions take longer and find no bug sooner. */
const partitionsMax = 4;

export function suitsBug(bug: SeededBug, swarm: Swarm): boolean {
  // Many bugs need partitions with different leaders.
  if (swarm.leaders === 'together') return false;
  // These make a run slower, and no bug here needs them.
  if (swarm.load !== undefined || swarm.liveness !== undefined) return false;
  if ((swarm.aim !== undefined) !== needAim.includes(bug)) return false;
  // Small disks replace many of the parameters that the other filters select.
  if (swarm.smallDisks !== Object.hasOwn(spaceMutants, bug)) return false;
  // The filters of bugs outside splits rely on a fixed number of partitions.
  if (swarm.splits !== (Object.hasOwn(splitMutants, bug) || needSplits.includes(bug))) return false;
  return swarm.partitions <= partitionsMax && (filters[bug] ?? []).every((filter) => filter(swarm));
}
