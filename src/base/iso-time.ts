const isoTime =
  /^(\d{4})-?(\d\d)-?(\d\d)[t ](\d\d):?(\d\d)(?::?(\d\d)(?:[.,](\d+))?)? ?(?:z|utc|([+-]\d\d)(?::?(\d\d))?)$/i;

/**
 * Parses a time that a person or another program wrote in ISO 8601. Returns ms since 1970, or undefined. A time without
 * a zone is refused, because it would depend on the machine.
 *
 * The client uses this and has no dependencies. `Date.parse` alone would take 30 February for a day in March.
 */
export function parseIsoTime(text: string): number | undefined {
  const match = isoTime.exec(text);
  if (match === null) return undefined;
  const [, year, month, day, hour, minute, second = '00', fraction = '', zoneHours = '+00', zoneMinutes = '00'] = match;
  const local = `${year}-${month}-${day}T${hour}:${minute}:${second}.${fraction.padEnd(3, '0').slice(0, 3)}`;
  if (new Date(`${local}Z`).toJSON() !== `${local}Z`) return undefined;
  const ms = Date.parse(`${local}${zoneHours}:${zoneMinutes}`);
  return Number.isNaN(ms) ? undefined : ms;
}
