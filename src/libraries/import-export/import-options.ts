/** What the user asks of an import, and what follows from that for one record. Both passes use it. */
import { remainingTtlMs } from '../../api/backup/elapsed-time.ts';
import type { DumpOptions, DumpParser, ImportRecord } from './dump-parser.ts';
import { InputError, quoted } from './input-error.ts';
import { readDump, type ChunkRecords, type Rereadable } from './read-dump.ts';

export interface ImportOptions extends DumpOptions {
  readonly dryRun?: boolean | undefined;
  readonly ifAbsent?: boolean | undefined;
  /** A dump with leased keys is refused without one of these two. */
  readonly skipLeased?: boolean | undefined;
  readonly keepLeased?: boolean | undefined;
  /** The time since a backup was taken does not count against its TTLs. Those of an export always pause. */
  readonly pauseTtls?: boolean | undefined;
  /** Takes only the records whose keys start with one of them, or all without any. `into` and `prune` allow one. */
  readonly prefixes: readonly string[];
  /** Replaces the prefix in their keys. */
  readonly into?: string | undefined;
  /** The caller will delete the other keys under the target prefix. */
  readonly prune?: boolean | undefined;
}

export function targetPrefix({ prefixes: [prefix = ''], into = prefix }: ImportOptions): string {
  return into;
}

/** The records under the prefixes, with the keys that they get. A bad record counts wherever it is. */
export async function* selected(
  read: Rereadable,
  parser: DumpParser,
  options: ImportOptions,
  onMatch?: (prefix: string) => void,
): AsyncGenerator<ChunkRecords> {
  const texts = options.prefixes.length === 0 ? [''] : options.prefixes;
  const prefixes = texts.map((text) => ({ text, bytes: Buffer.from(text) }));
  const to = options.into === undefined ? undefined : Buffer.from(options.into);
  function* select(records: ChunkRecords): ChunkRecords {
    for (const record of records) {
      if (record instanceof InputError) {
        yield record;
        continue;
      }
      const matches = prefixes.filter(({ bytes }) => bytes.equals(record.key.subarray(0, bytes.length)));
      for (const { text } of matches) onMatch?.(text);
      const [from] = matches;
      if (from === undefined) continue;
      const key = to === undefined ? record.key : Buffer.concat([to, record.key.subarray(from.bytes.length)]);
      if (key.length > 0) yield { ...record, key };
      else yield new InputError(`Without its prefix, the key ${quoted(record.key)} is empty.`, record.place);
    }
  }
  const takesAll = options.prefixes.length === 0 && to === undefined;
  for await (const records of readDump(read, parser)) yield takesAll ? records : select(records);
}

export function isSkipped({ dropped }: ImportRecord, { skipLeased }: ImportOptions): boolean {
  return dropped === 'lease' && skipLeased === true;
}

/** The TTL that the key gets if it is written now. It is 0 if the key has expired, and undefined if it never does. */
export function ttlMsOf(
  { ttlMs, expiresAt, createdAtMs }: ImportRecord,
  { pauseTtls }: ImportOptions,
): number | undefined {
  if (expiresAt !== undefined) return Math.max(0, expiresAt - Date.now());
  if (ttlMs === undefined || createdAtMs === undefined || pauseTtls === true) return ttlMs;
  return remainingTtlMs(ttlMs, { createdAtMs, nowMs: Date.now() });
}
