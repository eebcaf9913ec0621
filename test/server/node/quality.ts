/** Fault-free network and disk settings for small simulated worlds. */
import type { DiskFaults } from '../../tools/simulator/world/disk.ts';
import type { LinkQuality } from '../../tools/simulator/world/network.ts';

export const quality: LinkQuality = {
  delayMsMin: 0.1,
  delayMsMax: 0.5,
  stragglerChance: 0,
  stragglerMs: 0,
  lossChance: 0,
  duplicateChance: 0,
};

export const goodDisk: DiskFaults = {
  fsyncMsMin: 0.2,
  fsyncMsMax: 0.5,
  slowChance: 0,
  slowMs: 0,
  stallChance: 0,
  stallMs: 0,
  failChance: 0,
  inFlightSurvives: 1,
};

/** Each write takes half a second, and a power cut loses the unsynced ones. */
export const slowDisk: DiskFaults = { ...goodDisk, fsyncMsMin: 500, fsyncMsMax: 500, inFlightSurvives: 0 };

export const hungDisk: DiskFaults = { ...slowDisk, fsyncMsMin: 3_600_000, fsyncMsMax: 3_600_000 };
