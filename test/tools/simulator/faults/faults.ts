import { heldSteps } from './aimed/held-steps.ts';
import { clusterChanges } from './cluster/cluster-changes.ts';
import { factorChanges } from './cluster/factor-changes.ts';
import { memberChanges } from './cluster/member-changes.ts';
import { partitionSplits } from './cluster/partition-splits.ts';
import { splitBursts } from './cluster/split-bursts.ts';
import { splitCancels } from './cluster/split-cancels.ts';
import { transfer } from './cluster/transfer.ts';
import { zoneLosses } from './cluster/zone-losses.ts';
import { corruption } from './disk/corruption.ts';
import { diskError } from './disk/disk-error.ts';
import { diskStall } from './disk/disk-stall.ts';
import { fullDisk } from './disk/full-disk.ts';
import { lowDisks } from './disk/low-disks.ts';
import { rottenValues } from './disk/rotten-values.ts';
import { slowDisk } from './disk/slow-disk.ts';
import { smallDisks } from './disk/small-disks.ts';
import { splitDisks } from './disk/split-disks.ts';
import { wipedNodes } from './disk/wiped-nodes.ts';
import type { Fault } from './fault.ts';
import { loadBursts } from './load/load-bursts.ts';
import { bridge } from './network/bridge.ts';
import { clog } from './network/clog.ts';
import { isolateLeader } from './network/isolate-leader.ts';
import { isolateQuiescedLeader } from './network/isolate-quiesced-leader.ts';
import { oneWayBlock } from './network/one-way-block.ts';
import { split } from './network/split.ts';
import { clockJump } from './process/clock-jump.ts';
import { crashAtInstall } from './process/crash-at-install.ts';
import { crashAtStart } from './process/crash-at-start.ts';
import { kill } from './process/kill.ts';
import { killAll } from './process/kill-all.ts';
import { pause } from './process/pause.ts';
import { powerCut } from './process/power-cut.ts';
import { shutdown } from './process/shutdown.ts';

/**
 * By the name that `--faults` accepts. The name of a background fault selects its random stream instead. Adding or
 * reordering other faults changes which of them each seed selects.
 */
export const faults = {
  kill,
  'power cut': powerCut,
  'kill all': killAll,
  'crash at start': crashAtStart,
  pause,
  split,
  'one-way block': oneWayBlock,
  bridge,
  'isolate leader': isolateLeader,
  'isolate silent leader': isolateQuiescedLeader,
  clog,
  'slow disk': slowDisk,
  'disk stall': diskStall,
  'disk error': diskError,
  'full disk': fullDisk,
  damage: corruption,
  'clock jump': clockJump,
  'crash at install': crashAtInstall,
  shutdown,
  transfer,
  // Background faults.
  members: memberChanges,
  cluster: clusterChanges,
  factor: factorChanges,
  emptied: wipedNodes,
  rot: rottenValues,
  'low disks': lowDisks,
  'partition splits': partitionSplits,
  'split bursts': splitBursts,
  'split cancels': splitCancels,
  'split disks': splitDisks,
  'zone losses': zoneLosses,
  'held steps': heldSteps,
  'load bursts': loadBursts,
  'disk sizes': smallDisks,
} satisfies Record<string, Fault>;

export type FaultKind = keyof typeof faults;

export const faultNames = Object.keys(faults) as readonly FaultKind[];

/** The faults among which a seed or `--faults` selects. */
export const faultKinds = faultNames.filter((kind) => faults[kind].background !== true);
