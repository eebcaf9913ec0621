/** Parses the sizes and durations of settings that are written with a unit, such as `64MiB` and `10s`. */
import { ambiguityOf, parseWithUnits } from '../api/ttl.ts';

export type Quantity =
  /** Whole bytes or milliseconds. */
  | { readonly type: 'ok'; readonly value: number }
  /** `cause` is undefined if the text resembles neither a size nor a duration. */
  | { readonly type: 'bad'; readonly cause: string | undefined };

/** Each is 1,024 times the one before it. */
const prefixes = 'KMGT';
const size = /^(?<whole>\d{1,16}|(?=\.))(?:\.(?<fraction>\d{1,20}))?\s*(?<unit>[a-z]{1,5})$/i;
/** Kubernetes omits the B. */
const binaryUnit = /^(?:b|bytes?|[kmgt]ib?)$/i;
/** These are powers of 1,000 in Kubernetes or the SI, and powers of 1,024 in PostgreSQL and nginx. */
const ambiguousUnit = /^[kmgt]b?$/i;

/** Accepts B, KiB, MiB, GiB and TiB in any letter case, and a fraction that comes to whole bytes, such as `1.5GiB`. */
export function parseSize(text: string): Quantity {
  const { whole = '', fraction = '', unit = '' } = size.exec(text)?.groups ?? {};
  const prefix = unit.charAt(0).toUpperCase();
  const power = prefixes.indexOf(prefix) + 1;
  if (ambiguousUnit.test(unit)) {
    const number = text.slice(0, -unit.length).trim();
    const sizes = `${(1000 ** power).toLocaleString('en-US')} or ${(1024 ** power).toLocaleString('en-US')} bytes`;
    return bad(`"${unit}" is ambiguous, it could mean ${sizes}. Write ${number}${prefix}iB, or a number of bytes`);
  }
  if (!binaryUnit.test(unit)) return bad(parseWithUnits(text) === undefined ? undefined : 'that is a duration');
  // In floating point, a long fraction could round to a whole number of bytes.
  const scaled = BigInt(whole + fraction) * 1024n ** BigInt(power);
  const divisor = 10n ** BigInt(fraction.length);
  if (scaled % divisor === 0n) return { type: 'ok', value: Number(scaled / divisor) };
  return bad('that leaves a fraction of a byte. Use a whole number of a smaller unit');
}

/** Accepts the forms of a TTL that have a unit, and zero. */
export function parseDuration(text: string): Quantity {
  const ms = parseWithUnits(text.replaceAll(/\s+/g, ' '));
  if (ms === undefined) return bad(parseSize(text).type === 'ok' ? 'that is a size' : ambiguityOf(text));
  return Number.isInteger(ms) ? { type: 'ok', value: ms } : bad('that leaves a fraction of a millisecond');
}

function bad(cause: string | undefined): Quantity {
  return { type: 'bad', cause };
}
