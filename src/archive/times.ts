import { parseTtl } from '../api/ttl.ts';

export const timeHelp = 'Use ISO 8601 with a zone, such as 2030-01-31T12:00:00Z, or a duration such as "10m ago".';

const iso =
  /^(\d{4})-?(\d\d)-?(\d\d)[t ](\d\d):?(\d\d)(?::?(\d\d)(?:[.,](\d{1,9}))?)? ?(?:z|utc|([+-]\d\d)(?::?(\d\d))?)$/i;

/** Returns ms since 1970, or undefined. A time without a zone is refused, because it would depend on the machine. */
export function parseTime(text: string, nowMs: number): number | undefined {
  const trimmed = text.trim();
  if (trimmed.toLowerCase() === 'now') return nowMs;
  const [, duration] = /^(.{0,40}[a-z]) ago$/i.exec(trimmed) ?? [];
  if (duration !== undefined) {
    const ms = parseTtl(duration);
    return ms === undefined ? undefined : nowMs - ms;
  }
  const match = iso.exec(trimmed);
  if (match === null) return undefined;
  const [, year, month, day, hour, minute, second = '00', fraction = '', zoneHours = '+00', zoneMinutes = '00'] = match;
  const local = `${year}-${month}-${day}T${hour}:${minute}:${second}.${fraction.padEnd(3, '0').slice(0, 3)}`;
  // The engine would take 30 February for a day in March.
  if (new Date(`${local}Z`).toJSON() !== `${local}Z`) return undefined;
  const ms = Date.parse(`${local}${zoneHours}:${zoneMinutes}`);
  return Number.isNaN(ms) ? undefined : ms;
}
