/**
 * A mark: the key range that a scan page covered, and where it found each partition, as text that is opaque to clients.
 * It refers to no server state, so any node can check it (`../transactions/ranges.ts`).
 *
 * ```
 * u8 version | u32 length | from | u8 has an upper bound | u32 length | to |
 * varint cluster | per partition: varints generation, index, expiry, and in version 2 its id
 * ```
 *
 * The partitions are those of `partitionsOf`, in its order. Version 1 is written unless a split has created one of them.
 * Each takes 3 to 7 bytes in practice, and 5 more if the page has a key of it with a TTL.
 *
 * Compatibility: clients narrow the bounds of versions 1 and 2 (`client/transactions/narrow-mark.ts`), so a change to
 * the bounds or to `partitionsOf` needs a new version.
 *
 * A mark is neither encrypted nor signed. Its keys lie within the scanned range, and its log positions are what
 * revisions and watch cursors show too. Safety: the client controls it, so authorize the decoded range.
 */
import { asBuffer, prefixEnd } from '../../../base/bytes.ts';
import { throughTag } from '../../../core/kv/key-hash.ts';
import { pushVarint, readVarints } from '../../../base/varints.ts';
import type { PartitionDescriptor } from '../../../cluster/map/descriptors.ts';
import { ByteReader, CommandFormatError } from '../../../core/kv/byte-reader.ts';
import { ByteWriter } from '../../../core/kv/byte-writer.ts';
import { isEmptyRange } from '../../../core/kv/folders.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { ScanPosition } from '../../../core/kv/range-comparisons.ts';
import type { Layout } from '../layout.ts';
import { clusterTag } from '../watch/cursor.ts';

export interface ScanMark extends KeyBounds {
  /** The issuer's `clusterTag`. The same positions could exist in the logs of another cluster. */
  readonly cluster: number;
  readonly positions: readonly ScanPosition[];
  /** The partition of each position. Absent if all belong to the bootstrap map. */
  readonly partitions?: readonly number[];
}

const bootstrapVersion = 1;
const splitVersion = 2;

export function formatMark({ from, to, cluster, positions, partitions }: ScanMark): string {
  const writer = new ByteWriter()
    .u8(partitions === undefined ? bootstrapVersion : splitVersion)
    .u32(from.length)
    .bytes(from);
  writer.flag(to !== undefined);
  if (to !== undefined) writer.u32(to.length).bytes(to);
  const numbers: number[] = [];
  pushVarint(numbers, cluster);
  for (const [at, { generation, index, expiresAt }] of positions.entries()) {
    for (const number of [generation, index, expiresAt]) pushVarint(numbers, number);
    if (partitions !== undefined) pushVarint(numbers, partitions[at] as number);
  }
  return writer.bytes(Buffer.from(numbers)).finish().toString('base64url');
}

/** Undefined if the text is malformed. */
export function parseMark(text: string): ScanMark | undefined {
  const bytes = Buffer.from(text, 'base64url');
  const hasIds = bytes[0] === splitVersion;
  if (bytes.toString('base64url') !== text || (bytes[0] !== bootstrapVersion && !hasIds)) return undefined;
  try {
    const reader = new ByteReader(bytes, 1);
    const from = reader.bytes(reader.u32());
    const to = reader.flag() ? reader.bytes(reader.u32()) : undefined;
    const encoded = reader.rest();
    const numbers = encoded.length > numbersBytesMax ? undefined : readVarints(encoded);
    const each = hasIds ? 4 : 3;
    if (numbers === undefined || numbers.length % each !== 1) return undefined;
    const partitions: number[] = [];
    const positions: ScanPosition[] = [];
    for (let at = 1; at < numbers.length; at += each) {
      const [generation = 0, index = 0, expiresAt = 0, partition = 0] = numbers.slice(at, at + each);
      partitions.push(partition);
      positions.push({ generation, index, expiresAt });
    }
    return { from, to, cluster: numbers[0] as number, positions, ...(hasIds && { partitions }) };
  } catch (error) {
    if (error instanceof CommandFormatError) return undefined;
    throw error;
  }
}

/** Four of the longest varints for each of the most partitions that a cluster can have, and the cluster. */
const numbersBytesMax = 8 * (4 * 4096 + 1);

/** The partitions that can hold keys of a range. One whose keys all have the same tag lies in a single partition. */
export function partitionsOf(layout: Layout, range: KeyBounds): readonly PartitionDescriptor[] {
  if (isEmptyRange(range)) return [];
  const { from, to } = range;
  const tagged = throughTag(from);
  const end = tagged && prefixEnd(tagged);
  const isWithin = end !== undefined && to !== undefined && asBuffer(to).compare(end) <= 0;
  return isWithin ? partitionsOfKey(layout, from) : layout.partitions;
}

export function partitionsOfKey(layout: Layout, key: Uint8Array): readonly PartitionDescriptor[] {
  return [layout.partition(layout.ownerOf(key)) as PartitionDescriptor];
}

/** The value of `Mark.partitions` for these. Spread it into a mark. */
export function idsOf(partitions: readonly PartitionDescriptor[]): Pick<ScanMark, 'partitions'> {
  return partitions.some(({ parent }) => parent !== undefined) ? { partitions: partitions.map(({ id }) => id) } : {};
}

export function clusterTagOf(ports: { readonly clusterId: () => string | undefined }): number {
  return clusterTag(ports.clusterId() ?? '0');
}
