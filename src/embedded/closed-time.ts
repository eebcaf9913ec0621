/**
 * Makes TTLs count the time during which a directory had no host. Log time stops without a replica, so the host keeps a
 * mark that relates it to the machine's clocks, and the next host advances each log clock by the time since the mark.
 *
 * Safety: a step never goes backwards. The mark follows every change of the wall clock while a host runs, so such a
 * change expires nothing. A takeover counts uptime instead, by which the surviving stores measure their leases.
 */
import type { RunningNode } from '../server/node/node.ts';
import type { ClockMark } from '../storage/directory/identity.ts';

type Internals = RunningNode['internals'];

/** Saving the mark costs two syncs, so it may be off by this much. */
const driftMsMax = 100;

/** Call it once every partition has a leader, before any request is served. */
export function countClosedTime(node: Internals, { isTakeover }: { readonly isTakeover: boolean }): void {
  const mark = node.identity.clockMark();
  if (mark !== undefined) {
    const { wallMs, uptimeMs } = readClocks(node);
    const closedMs = Math.max(0, Math.min(wallMs - mark.wallMs, isTakeover ? uptimeMs - mark.uptimeMs : Infinity));
    for (const partition of node.servicePorts.backend.partitions()) {
      const logTime = mark.logTimes[partition];
      if (logTime !== undefined) node.replica(partition)?.logClock.advanceTo(logTime + closedMs);
    }
  }
  updateMark(node);
}

/** Saves a new mark if the stored one no longer predicts the log clocks. Throws if the write fails. */
export function updateMark(node: Internals): void {
  const [mark, now] = [node.identity.clockMark(), readClocks(node)];
  const predicts = ({ wallMs, uptimeMs, logTimes }: ClockMark): boolean =>
    Object.entries(now.logTimes).every(([partition, logTime]) => {
      const elapsedMs = logTime - (logTimes[Number(partition)] ?? NaN);
      return [now.wallMs - wallMs, now.uptimeMs - uptimeMs].every((ms) => Math.abs(ms - elapsedMs) <= driftMsMax);
    });
  if (mark === undefined || !predicts(mark)) node.identity.saveClockMark(now);
}

function readClocks(node: Internals): ClockMark {
  const logTimes: Record<number, number> = {};
  for (const partition of node.servicePorts.backend.partitions()) {
    const replica = node.replica(partition);
    if (replica?.leads === true) logTimes[partition] = replica.logClock.now();
  }
  return { wallMs: Date.now(), uptimeMs: Number(process.hrtime.bigint() / 1_000_000n), logTimes };
}
