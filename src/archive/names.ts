/**
 * The names of an archive's files, from which a listing shows the whole chain. These are a stored format.
 *
 *     ORDER-TIME-ID[-PREVIOUS].base.ndjson.gz
 *     ORDER-TIME-ID-PREVIOUS[-BASE].increment.ndjson.gz
 *
 * An increment applies to the point PREVIOUS, and also to BASE, which was begun between the two. A base names the
 * point before it only so that the loss of that file shows.
 */

export interface ArchiveFile {
  readonly name: string;
  readonly kind: 'base' | 'increment';
  /** Above that of the files that it names. It follows the clock in ms, but never goes back with it. */
  readonly order: number;
  /** Only selects a point. Every write in the file was committed before this time. */
  readonly timeMs: number;
  /** The start of the id in its header. */
  readonly id: string;
  readonly previous: string | undefined;
  readonly base: string | undefined;
}

/** The only file that is replaced: an empty increment that shows up to when the archive is current. */
export const markerName = 'current.increment.ndjson.gz';

const idDigits = 16;
const pattern =
  /^(\d{13,16})-(\d{8}T\d{6}\.\d{3}Z)-([0-9a-f]{16}(?:-[0-9a-f]{16}){0,2})\.(base|increment)\.ndjson\.gz$/;

export function nameFile(fields: Omit<ArchiveFile, 'name'>): ArchiveFile {
  const { kind, order, timeMs, previous, base } = fields;
  const id = fields.id.slice(0, idDigits);
  const time = new Date(timeMs).toISOString().replaceAll(/[-:]/g, '');
  const parts = [String(order).padStart(13, '0'), time, id, previous, base].filter((part) => part !== undefined);
  return { ...fields, id, name: `${parts.join('-')}.${kind}.ndjson.gz` };
}

/** Undefined for any name that `nameFile` does not produce. */
export function parseName(name: string): ArchiveFile | undefined {
  const [, order, time = '', ids = '', kind] = pattern.exec(name) ?? [];
  const [id = '', previous, base] = ids.split('-');
  const timeMs = Date.parse(time.replace(/^(.{4})(..)(.{5})(..)/, '$1-$2-$3:$4:'));
  if (Number.isNaN(timeMs) || (kind === 'base' ? base !== undefined : previous === undefined)) return undefined;
  const file = nameFile({ kind: kind as ArchiveFile['kind'], order: Number(order), timeMs, id, previous, base });
  return file.name === name ? file : undefined;
}

export function isClusterFolder(name: string): boolean {
  return /^[0-9a-f]{32}$/.test(name);
}

export function isoTime(timeMs: number): string {
  return new Date(timeMs).toISOString();
}
