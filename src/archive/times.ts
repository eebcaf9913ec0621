import { parseTtl } from '../api/ttl.ts';
import { parseIsoTime } from '../base/iso-time.ts';

export const timeHelp =
  'Use a date that exists, in ISO 8601 with a zone, such as 2030-01-31T12:00:00Z, or a duration such as "10m ago".';

/** Returns ms since 1970, or undefined. */
export function parseTime(text: string, nowMs: number): number | undefined {
  const trimmed = text.trim();
  if (trimmed.toLowerCase() === 'now') return nowMs;
  const [, duration] = /^(.{0,40}[a-z]) ago$/i.exec(trimmed) ?? [];
  if (duration === undefined) return parseIsoTime(trimmed);
  const ms = parseTtl(duration);
  return ms === undefined ? undefined : nowMs - ms;
}
