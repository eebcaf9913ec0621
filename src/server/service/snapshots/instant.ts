/**
 * An instant: the state of each partition of a range at one moment, and where its views are. A snapshot's id is an
 * instant as text, so any node can read the snapshot without looking anything up.
 *
 * ```
 * id     base64url of: 12 bytes nonce | 16 bytes tag | the rest, encrypted with AES-128-GCM
 * rest   u8 version | 16 bytes name | u32 length | from | u8 has an upper bound | u32 length | to |
 *        list of holders, each u32 length | node id |
 *        per partition: varints id, splits, generation, index, log time, 1 + position of its holder or 0
 * ```
 *
 * Applications hand ids to their own clients, which must not learn the prefix of a namespace or the names of the nodes.
 * The key derives from the cluster's id, so a damaged id and one of another cluster are refused too. Safety: whoever may
 * call the cluster can learn that key, so authorize every read, whatever its id says.
 */
import { createCipheriv, createDecipheriv, hash } from 'node:crypto';
import { pushVarint, readVarints } from '../../../base/varints.ts';
import type { PartitionDescriptor } from '../../../cluster/map/descriptors.ts';
import { ByteReader } from '../../../core/kv/byte-reader.ts';
import { ByteWriter } from '../../../core/kv/byte-writer.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import { keyHash } from '../../../core/kv/key-hash.ts';
import type { StatePosition } from '../../../core/kv/types.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { Layout } from '../layout.ts';

export interface Instant {
  /** 32 random hex digits, by which the nodes know its views. */
  readonly name: string;
  /** Safety: a position may be later than the instant, if no key within these bounds has changed in between. */
  readonly bounds: KeyBounds;
  /** In the order of their hash ranges. */
  readonly parts: readonly InstantPart[];
}

export interface InstantPart {
  readonly partition: PartitionId;
  /** How often it had been split. */
  readonly splits: number;
  readonly position: StatePosition;
  /** The node that has its view. Without one, the leader serves the keys that have not changed since `position`. */
  readonly holder: NodeId | undefined;
}

const version = 1;
const nameBytes = 16;
const nonceBytes = 12;
const tagBytes = 16;
const numbersPerPart = 6;
const cipher = 'aes-128-gcm';

export function formatInstant({ name, bounds: { from, to }, parts }: Instant, clusterId: string): string {
  const writer = new ByteWriter().u8(version).bytes(Buffer.from(name, 'hex')).u32(from.length).bytes(from);
  writer.flag(to !== undefined);
  if (to !== undefined) writer.u32(to.length).bytes(to);
  const holders = [...new Set(parts.flatMap(({ holder }) => holder ?? []))];
  writer.list(holders, (holder) => writer.u32(Buffer.byteLength(holder)).bytes(Buffer.from(holder)));
  const numbers: number[] = [];
  for (const { partition, splits, position, holder } of parts) {
    const place = holder === undefined ? 0 : 1 + holders.indexOf(holder);
    const { generation, index, logTime } = position;
    for (const number of [partition, splits, generation, index, logTime, place]) pushVarint(numbers, number);
  }
  const plain = writer.bytes(Buffer.from(numbers)).finish();
  // The name is random, so only equal instants share a nonce.
  const nonce = hash('sha256', plain, 'buffer').subarray(0, nonceBytes);
  const encrypting = createCipheriv(cipher, keyOf(clusterId), nonce);
  const encrypted = Buffer.concat([encrypting.update(plain), encrypting.final()]);
  return Buffer.concat([nonce, encrypting.getAuthTag(), encrypted]).toString('base64url');
}

/** Undefined if the text is malformed, or of another cluster. */
export function parseInstant(text: string, clusterId: string): Instant | undefined {
  const bytes = Buffer.from(text, 'base64url');
  if (bytes.toString('base64url') !== text) return undefined;
  try {
    const nonce = bytes.subarray(0, nonceBytes);
    const decrypting = createDecipheriv(cipher, keyOf(clusterId), nonce, { authTagLength: tagBytes });
    decrypting.setAuthTag(bytes.subarray(nonceBytes, nonceBytes + tagBytes));
    return decode(Buffer.concat([decrypting.update(bytes.subarray(nonceBytes + tagBytes)), decrypting.final()]));
  } catch {
    return undefined;
  }
}

function decode(plain: Buffer): Instant | undefined {
  const reader = new ByteReader(plain);
  if (reader.u8() !== version) return undefined;
  const name = Buffer.from(reader.bytes(nameBytes)).toString('hex');
  const from = reader.bytes(reader.u32());
  const to = reader.flag() ? reader.bytes(reader.u32()) : undefined;
  const holders = reader.list(() => Buffer.from(reader.bytes(reader.u32())).toString() as NodeId);
  const numbers = readVarints(reader.rest());
  if (numbers === undefined || numbers.length % numbersPerPart !== 0) return undefined;
  const parts: InstantPart[] = [];
  for (let at = 0; at < numbers.length; at += numbersPerPart) {
    const [id = 0, splits = 0, generation = 0, index = 0, logTime = 0, place = 0] = numbers.slice(
      at,
      at + numbersPerPart,
    );
    const position = { generation, index, logTime };
    parts.push({ partition: id as PartitionId, splits, position, holder: holders[place - 1] });
  }
  const isDistinct = new Set(parts.map(({ partition }) => partition)).size === parts.length;
  return isDistinct && parts.length > 0 ? { name, bounds: { from, to }, parts } : undefined;
}

function keyOf(clusterId: string): Buffer {
  return hash('sha256', `snapshot ${clusterId}`, 'buffer').subarray(0, 16);
}

/**
 * The partitions as they were at the instant. A partition keeps its first hash for good, and a view keeps the keys that
 * a later split moves. Undefined if this node does not know one of them yet.
 */
export function layoutAt(parts: readonly InstantPart[], now: Layout): Layout | undefined {
  const partitions: PartitionDescriptor[] = [];
  for (const [at, { partition, splits }] of parts.entries()) {
    const current = now.partition(partition);
    if (current === undefined) return undefined;
    const next = parts[at + 1];
    const end = next === undefined ? 2 ** 32 : (now.partition(next.partition)?.from ?? 0);
    partitions.push({ ...current, splits, to: parts.length === 1 ? current.to : end - 1 });
  }
  const byId = new Map(partitions.map((one) => [one.id, one]));
  const ownerOf = (key: Uint8Array): PartitionId => {
    const keysHash = keyHash(key);
    // A lone partition need not start at 0.
    const at = partitions.findLastIndex(({ from }) => from <= keysHash);
    return (partitions[Math.max(0, at)] as PartitionDescriptor).id;
  };
  return { partitions, partition: (id) => byId.get(id), ownerOf };
}
