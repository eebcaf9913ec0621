/** The units in which the reference and error messages show settings. A setting accepts each of these forms back. */

export type Unit = 'bytes' | 'milliseconds';

/** From the largest down. */
const multiples: Readonly<Record<Unit, Readonly<Record<string, number>>>> = {
  bytes: { TiB: 2 ** 40, GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, B: 1 },
  milliseconds: { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1000, ms: 1 },
};

/** Uses the largest multiple that loses nothing, as in `64 MiB` or `1500 ms`. Zero needs no unit. */
export function withUnit(value: number, unit: Unit | undefined): string {
  if (unit === undefined || value === 0) return String(value);
  const multiple = Object.entries(multiples[unit]).find(([, size]) => value % size === 0);
  return multiple === undefined ? String(value) : `${value / multiple[1]} ${multiple[0]}`;
}
