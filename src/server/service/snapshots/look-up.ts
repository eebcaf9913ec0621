/** Reads a list of keys from a snapshot, as far as one response holds them. */
import { successor } from '../../../base/bytes.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { ServicePorts } from '../backend.ts';
import { deadlineOf, type RequestContext } from '../context.ts';
import { bytesToEncode, type RequestMemory } from '../memory-budget.ts';
import type { Refusal } from '../refusal.ts';
import type { ScanItem } from '../scan/merge.ts';
import { InstantReader } from './instant-reader.ts';
import type { Failed, Snapshots } from './snapshots.ts';

export interface LookUpCall {
  readonly snapshot: string;
  /** At least one. */
  readonly keys: readonly Uint8Array[];
}

export interface FoundKeys {
  readonly type: 'found';
  /** The keys that were read and exist, in no order. */
  readonly items: readonly ScanItem[];
  /** The positions of the keys that were not read, for lack of time or space. At least one key was read. */
  readonly unread: readonly number[];
}

export async function lookUp(
  ports: ServicePorts & { readonly snapshots: Snapshots },
  { snapshot: id, keys }: LookUpCall,
  context: RequestContext,
  memory: RequestMemory,
): Promise<FoundKeys | Failed | Refusal> {
  const { snapshots, limits, clock } = ports;
  const deadlineAt = deadlineOf(ports, context);
  const halfTimeAt = (clock.monotonicMs() + deadlineAt) / 2;
  const reader = await snapshots.readerAt({ id, bounds: hullOf(keys), isSequential: false }, context);
  if (!(reader instanceof InstantReader)) return reader;
  const { ownerOf } = reader.ports.backend.layout();
  const waiting = [...Map.groupBy(keys.keys(), (at) => ownerOf(keys[at] as Uint8Array))];
  const bytesMax = Math.floor(limits.scanPageBytesMax / Math.min(waiting.length, limits.scanPiecesAtOnce));
  const items: ScanItem[] = [];
  const unread: number[] = [];
  let bytes = 0;
  do {
    const shares = waiting.splice(0, limits.scanPiecesAtOnce);
    const outcomes = await Promise.all(
      shares.map(([partition, positions]) => {
        const wanted = positions.map((at) => keys[at] as Uint8Array);
        return reader.lookUp(partition, wanted, { bytesMax, deadlineAt, account: context.account });
      }),
    );
    if (reader.hasChanged) return snapshots.expire();
    for (const [at, outcome] of outcomes.entries()) {
      if (outcome.type !== 'values') return { type: 'failed', outcome };
      for (const value of outcome.page.values) {
        if (!memory.maybeReserve(value.key.length + bytesToEncode(value.record.value))) return memory.refusal;
        bytes += value.record.value.length;
        items.push({ ...value, logTime: outcome.logTime, folder: undefined });
      }
      unread.push(...(shares[at]?.[1].slice(outcome.page.counted) ?? []));
    }
  } while (waiting.length > 0 && bytes < limits.scanPageBytesMax && clock.monotonicMs() < halfTimeAt);
  return { type: 'found', items, unread: [...unread, ...waiting.flatMap(([, positions]) => positions)] };
}

function hullOf(keys: readonly Uint8Array[]): KeyBounds {
  const sorted = keys.toSorted((one, other) => Buffer.compare(one, other));
  return { from: sorted[0] as Uint8Array, to: successor(sorted.at(-1) as Uint8Array) };
}
