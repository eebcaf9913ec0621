import { filesize } from 'filesize';

export const formatCount = (count: number): string => count.toLocaleString('en');

export function plural(count: number, noun: string, nouns = `${noun}s`): string {
  return `${formatCount(count)} ${count === 1 ? noun : nouns}`;
}

/** Up to three significant digits below 100, and a whole number above. */
export function formatNumber(value: number): string {
  return value.toLocaleString('en', { maximumFractionDigits: value >= 100 ? 0 : value >= 10 ? 1 : 2 });
}

export function formatBytes(bytes: number): string {
  return filesize(bytes, { standard: 'iec', round: 1 });
}

/** `share` is from 0 to 1. */
export function formatShare(share: number): string {
  return share > 0 && share < 0.005 ? '<1%' : `${Math.round(100 * share)}%`;
}

export function formatLatency(ms: number): string {
  return ms >= 1000 ? `${formatNumber(ms / 1000)} s` : `${formatNumber(ms)} ms`;
}

const units = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
] as const;

/** In the largest unit that fits twice. */
export function formatDuration(ms: number): string {
  const [unit, unitMs] = units.find(([, size]) => ms >= 2 * size) ?? ['s', 1000];
  return `${formatCount(Math.round(ms / unitMs))} ${unit}`;
}

/** Lists up to three names. */
export function formatNames(names: readonly string[]): string {
  return new Intl.ListFormat('en').format(
    names.length > 3 ? [...names.slice(0, 2), `${names.length - 2} more`] : names,
  );
}

/** Turns a lower-case clause from a node into a sentence. */
export function sentence(clause: string): string {
  return `${clause.charAt(0).toUpperCase()}${clause.slice(1)}.`;
}
