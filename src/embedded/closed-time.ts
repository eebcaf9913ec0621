/**
 * Makes TTLs count the time during which a directory had no host. Log time stops without a replica, so the host keeps a
 * mark that relates it to the machine's clocks, and the next host advances each log clock by the time since the mark.
 *
 * Safety: a step never goes backwards. The mark follows every change of the wall clock while a host runs, so such a
 * change expires nothing. After the clock was set back, the mark also keeps the earlier setting, so correcting the clock
 * expires nothing either. A takeover counts uptime instead, by which the surviving stores measure their leases.
 */
import { uptime } from 'node:os';
import type { RunningNode } from '../server/node/node.ts';
import type { ClockMark, ClockSetting } from '../storage/directory/identity.ts';

type Internals = RunningNode['internals'];

/** Saving the mark costs two syncs, so it may be off by this much. */
const driftMsMax = 100;

const earlierSettingsMax = 8;

/** Call it once every partition has a leader, before any request is served. */
export function countClosedTime(node: Internals, { isTakeover }: { readonly isTakeover: boolean }): void {
  const mark = node.identity.clockMark();
  if (mark !== undefined) {
    const logTimes = logTimesAt(mark, readClocks(node), isTakeover);
    for (const { id, parent } of node.servicePorts.backend.layout().partitions) {
      // A child that is newer than the mark runs on its parent's clock.
      const logTime = logTimes[id] ?? (parent === undefined ? undefined : logTimes[parent]);
      if (logTime === undefined) continue;
      logTimes[id] = logTime;
      node.replica(id)?.logClock.advanceTo(logTime);
    }
  }
  updateMark(node);
}

/** Saves a new mark if the stored one no longer predicts the log clocks. Throws if the write fails. */
export function updateMark(node: Internals): void {
  const mark = node.identity.clockMark();
  const now = readClocks(node);
  if (mark === undefined) return node.identity.saveClockMark(now);
  const hasCaughtUp = mark.earlier?.some(({ wallMs }) => wallMs <= now.wallMs) === true;
  if (hasCaughtUp || !predicts(mark, now)) node.identity.saveClockMark({ ...now, earlier: settingsAhead(mark, now) });
}

function logTimesAt(mark: ClockMark, now: ClockMark, isTakeover: boolean): Record<number, number> {
  // The wall clock is taken to run on the setting to which it is nearest.
  const distanceMs = ({ wallMs }: ClockSetting): number => Math.abs(now.wallMs - wallMs);
  const settings = isTakeover ? [] : (mark.earlier ?? []);
  const setting = [mark, ...settings].reduce((best, one) => (distanceMs(one) < distanceMs(best) ? one : best));
  const elapsedMs = Math.min(now.wallMs - setting.wallMs, isTakeover ? uptimeBetween(mark, now) : Infinity);
  const steps = Object.entries(setting.logTimes).map(([id, logTime]) => [id, logTime + Math.max(0, elapsedMs)]);
  return Object.fromEntries(steps) as Record<number, number>;
}

/** A tool such as faketime shifts a process's monotonic clock along with its wall clock, but not the system's uptime. */
function uptimeBetween(mark: ClockMark, now: ClockMark): number {
  const systemMs = Number(now.systemUptimeMs) - Number(mark.systemUptimeMs);
  return Math.min(now.uptimeMs - mark.uptimeMs, Number.isNaN(systemMs) ? Infinity : systemMs);
}

function predicts({ wallMs, uptimeMs, logTimes }: ClockMark, now: ClockMark): boolean {
  return Object.entries(now.logTimes).every(([partition, logTime]) => {
    const elapsedMs = logTime - (logTimes[Number(partition)] ?? NaN);
    return [now.wallMs - wallMs, now.uptimeMs - uptimeMs].every((ms) => Math.abs(ms - elapsedMs) <= driftMsMax);
  });
}

/** The settings by which it would now be later than the wall clock says. */
function settingsAhead(mark: ClockMark, now: ClockMark): ClockSetting[] {
  const projected = [mark, ...(mark.earlier ?? [])].map(({ wallMs, logTimes }) => {
    const elapsedMs = Object.entries(logTimes).map(([id, logTime]) => (now.logTimes[Number(id)] ?? logTime) - logTime);
    return { wallMs: wallMs + Math.max(...elapsedMs), logTimes: now.logTimes };
  });
  // A small correction, as by NTP, is not undone.
  return projected.filter(({ wallMs }) => wallMs > now.wallMs + 10 * driftMsMax).slice(-earlierSettingsMax);
}

function readClocks(node: Internals): ClockMark {
  const logTimes: Record<number, number> = {};
  for (const partition of node.servicePorts.backend.partitions()) {
    const replica = node.replica(partition);
    if (replica?.leads === true) logTimes[partition] = replica.logClock.now();
  }
  const uptimeMs = Number(process.hrtime.bigint() / 1_000_000n);
  return { wallMs: Date.now(), uptimeMs, systemUptimeMs: readSystemUptimeMs(), logTimes };
}

/** Undefined where a sandbox hides it. */
function readSystemUptimeMs(): number | undefined {
  try {
    return Math.round(uptime() * 1000);
  } catch {
    return undefined;
  }
}
