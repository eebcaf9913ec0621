/** Parses durations as clients write them: TTLs and staleness bounds. */

const unitMs = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 } as const;
const ttlMsMin = 1;
/** Ten years of 365 days. */
export const ttlMsMax = 3650 * unitMs.d;

const units: readonly (readonly [RegExp, number])[] = [
  [/^(?:ms|msecs?|millis|milliseconds?)$/i, unitMs.ms],
  [/^(?:s|secs?|seconds?)$/i, unitMs.s],
  [/^(?:m|mins?|minutes?)$/i, unitMs.m],
  [/^(?:h|hrs?|hours?)$/i, unitMs.h],
  [/^(?:d|days?)$/i, unitMs.d],
  [/^(?:w|wks?|weeks?)$/i, unitMs.w],
];
const part = /(\d{1,12}(?:\.\d{1,9})?) ?([a-z]{1,12})(?: (?=\d))?/iy;
/** ISO 8601 without years and months. */
const iso = /^P(?:[\d.]{1,22}[WD]){0,2}(?:T(?:[\d.]{1,22}[HMS]){1,3})?$/i;
const shownCharactersMax = 40;

/**
 * Returns whole milliseconds from `ttlMsMin` to `ttlMsMax`, or undefined. Accepts whole seconds (`60`), numbers with
 * units in any letter case (`1.5s`, `5 min`, `1h30m`) and ISO 8601 (`PT1H`).
 */
export function parseTtl(text: string): number | undefined {
  const parts = iso.test(text) ? text.toLowerCase().replaceAll(/[pt]/g, '') : text;
  const ms = /^\d{1,12}$/.test(text) ? Number(text) * unitMs.s : sumOfParts(parts);
  return ms !== undefined && Number.isInteger(ms) && ms >= ttlMsMin && ms <= ttlMsMax ? ms : undefined;
}

export const ttlHelp =
  'Use 1 ms to 10 years, written like 1500ms, 60s, 1.5s, 5m, 1h30m, 1d, 1w or PT1H, or whole seconds such as 60.';

/** The error message for a `text` that `parseTtl` refused. `field` is the name it was sent under. */
export function explainDuration(field: string, text: string, help = ttlHelp): string {
  const shown = text.length > shownCharactersMax ? `${text.slice(0, shownCharactersMax)}…` : text;
  return `Invalid ${field} ${JSON.stringify(shown)}${causeOf(shown)}. ${help}`;
}

function causeOf(text: string): string {
  if (/\d ?(?:mo|y)|^P[^T]*M/i.test(text)) return ': months and years vary in length, so write days (30d)';
  if (/^[^hHtT]*\d ?M(?![a-zA-Z])/.test(text)) return ': "M" is ambiguous, it could mean minutes or months';
  return '';
}

function sumOfParts(text: string): number | undefined {
  let ms = 0;
  let previousUnit = Infinity;
  part.lastIndex = 0;
  while (part.lastIndex < text.length) {
    const [, number = '', name = ''] = part.exec(text) ?? [];
    const unit = units.find(([names]) => names.test(name))?.[1];
    // Units must descend. Any other order is probably a typo.
    if (unit === undefined || unit >= previousUnit) return undefined;
    // Many tools read "M" as months. Only after hours is it clearly minutes.
    if (name === 'M' && previousUnit !== unitMs.h) return undefined;
    previousUnit = unit;
    // Without rounding, 1.1s would be 1100.0000000000002 ms.
    ms += Math.round(Number(number) * unit * 1e6) / 1e6;
  }
  return previousUnit === Infinity ? undefined : ms;
}
