/** Parses durations as users write them: TTLs, staleness bounds, flags and settings. */

const unitMs = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 } as const;
const ttlMsMin = 1;
/** Ten years of 365 days. */
export const ttlMsMax = 3650 * unitMs.d;

const units: readonly (readonly [RegExp, number])[] = [
  [/^ns$/i, unitMs.ms / 1e6],
  [/^[uµ]s$/i, unitMs.ms / 1000],
  [/^(?:ms|msecs?|millis|milliseconds?)$/i, unitMs.ms],
  [/^(?:s|secs?|seconds?)$/i, unitMs.s],
  [/^(?:m|mins?|minutes?)$/i, unitMs.m],
  [/^(?:h|hrs?|hours?)$/i, unitMs.h],
  [/^(?:d|days?)$/i, unitMs.d],
  [/^(?:w|wks?|weeks?)$/i, unitMs.w],
];
const part = /(\d{1,12}|\d{0,12}\.\d{1,20}) ?([a-zµ]{1,12})(?: (?=\d))?/iy;
/** ISO 8601 without years and months. */
const iso = /^P(?:[\d.]{1,22}[WD]){0,2}(?:T(?:[\d.]{1,22}[HMS]){1,3})?$/i;
/** Go prints a float of a million or more with an exponent. */
const seconds = /^(?:\d{1,12}|\d{0,12}\.\d{1,20})(?:e[+-]?\d\d?)?$/i;
/** As Python prints a `timedelta`. */
const timedelta = /^(?:(\d{1,4}) days?, )?(\d\d?):([0-5]\d):([0-5]\d(?:\.\d{1,9})?)$/;
const zero = /^0+ ?(?:ms|[smhdw])?$/i;
const shownCharactersMax = 40;

/**
 * Returns whole milliseconds from `ttlMsMin` to `ttlMsMax`, or undefined. Accepts seconds (`60`, `1.5`), numbers with
 * units in any letter case (`1.5s`, `5 min`, `1h30m`), ISO 8601 (`PT1H`) and `1:30:00`. By default it rounds up, so that
 * nothing expires early.
 */
export function parseTtl(text: string, round: (ms: number) => number = Math.ceil): number | undefined {
  const ms = exactMs(text);
  return ms !== undefined && round(ms) >= ttlMsMin && ms <= ttlMsMax ? round(ms) : undefined;
}

/** Like `parseTtl`, but from zero. */
export function parseWait(text: string): number | undefined {
  const ms = zero.test(text) ? 0 : exactMs(text);
  return ms !== undefined && ms <= ttlMsMax ? Math.ceil(ms) : undefined;
}

/** Returns milliseconds, neither rounded nor limited. Undefined for a bare number, whose unit only the caller knows. */
export function parseWithUnits(text: string): number | undefined {
  return seconds.test(text) ? undefined : exactMs(text);
}

export const ttlHelp =
  'Use 1 ms to 10 years, written like 1500ms, 60s, 1.5s, 5m, 1h30m, 1d, 1w or PT1H, or seconds such as 60.';

/** The error message for a `text` that `parseTtl` refused. `field` is the name it was sent under. */
export function explainDuration(field: string, text: string, help = ttlHelp): string {
  const shown = text.length > shownCharactersMax ? `${text.slice(0, shownCharactersMax)}…` : text;
  const cause = ambiguityOf(shown);
  return `Invalid ${field} ${JSON.stringify(shown)}${cause === undefined ? '' : `: ${cause}`}. ${help}`;
}

/** Says why a refused `text` has no single meaning, if that is the reason. */
export function ambiguityOf(text: string): string | undefined {
  if (/\d ?(?:mo|y)|^P[^T]*M/i.test(text)) return 'months and years vary in length, so write days (30d)';
  if (/^[^hHtT]*\d ?M(?![a-zA-Z])/.test(text)) return '"M" is ambiguous, it could mean minutes or months';
  return undefined;
}

function exactMs(text: string): number | undefined {
  const ms = seconds.test(text) ? Number(text) * unitMs.s : sumOfParts(withUnits(text));
  // The further digits of a double are rounding errors, which must not add a millisecond.
  return ms === undefined || Number.isInteger(ms) ? ms : Number(ms.toPrecision(15));
}

function withUnits(text: string): string {
  return iso.test(text) ? text.toLowerCase().replaceAll(/[pt]/g, '') : text.replace(timedelta, '0$1d$2h$3m$4s');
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
