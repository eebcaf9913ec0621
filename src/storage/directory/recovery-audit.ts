/**
 * The append-only record of forced recoveries, `recovery-audit.jsonl`, with one JSON object per line. A `begun` line is
 * fsynced before the recovery changes anything, and a `done` line follows it.
 */
import fs from 'node:fs';
import path from 'node:path';
import { syncDirectory } from '../../base/sync-directory.ts';

const fileName = 'recovery-audit.jsonl';

export interface AuditedPartition {
  readonly partition: number;
  /** Undefined if no replica survived and the partition restarted empty. */
  readonly from:
    | {
        readonly replicaId: number;
        readonly term: number;
        readonly lastIndex: number;
        readonly lastTerm: number;
        /** Known to be committed. */
        readonly appliedIndex: number;
        readonly keys: number;
        readonly bytes: number;
        readonly voters: readonly string[];
      }
    | undefined;
  readonly to: {
    readonly replicaId: number;
    readonly incarnation: number;
    readonly term: number;
    readonly index: number;
  };
  /** The discarded replicas on other survivors. */
  readonly givenUp: readonly {
    readonly nodeId: string;
    readonly replicaId: number;
    readonly lastIndex: number;
    readonly lastTerm: number;
  }[];
}

export interface RecoveryBegun {
  readonly event: 'begun';
  /** ISO time. */
  readonly at: string;
  /** The id of the decision, which is the same on all survivors. */
  readonly decision: string;
  readonly cluster: string;
  readonly clusterId: string;
  readonly node: string;
  readonly user: string;
  readonly host: string;
  readonly confirmed: 'typed' | 'option';
  /** Each lost node is fenced up to and including this `stay`. */
  readonly lost: readonly { readonly nodeId: string; readonly stay: number }[];
  readonly partitions: readonly AuditedPartition[];
}

export type AuditRecord = RecoveryBegun | { readonly event: 'done'; readonly at: string; readonly decision: string };

export function auditFile(directory: string): string {
  return path.join(directory, fileName);
}

/** Durable when it returns. */
export function appendAudit(directory: string, record: AuditRecord): void {
  const file = auditFile(directory);
  const handle = fs.openSync(file, 'a+', 0o600);
  try {
    // If a crash truncated the last line, keep it and start a new one.
    const { size } = fs.fstatSync(handle);
    const last = Buffer.alloc(1);
    const isCut = size > 0 && fs.readSync(handle, last, 0, 1, size - 1) === 1 && last.toString() !== '\n';
    fs.writeFileSync(handle, `${isCut ? '\n' : ''}${JSON.stringify(record)}\n`);
    fs.fsyncSync(handle);
  } finally {
    fs.closeSync(handle);
  }
  syncDirectory(directory);
}

/** Oldest first. Skips truncated and corrupt lines. */
export function readAudit(directory: string): readonly AuditRecord[] {
  const file = auditFile(directory);
  if (!fs.existsSync(file)) return [];
  return fs
    .readFileSync(file, 'utf8')
    .split('\n')
    .flatMap((line) => {
      const record = parse(line);
      return record === undefined ? [] : [record];
    });
}

/** The latest recovery, if it has no `done` line. */
export function unfinishedRecovery(directory: string): RecoveryBegun | undefined {
  const last = readAudit(directory).at(-1);
  return last?.event === 'begun' ? last : undefined;
}

/** Ignoring a corrupt line is safe: the record is mainly for operators, and repeating a recovery is harmless. */
function parse(line: string): AuditRecord | undefined {
  let record: unknown;
  try {
    record = JSON.parse(line);
  } catch {
    return undefined;
  }
  return isRecord(record) ? record : undefined;
}

function isRecord(record: unknown): record is AuditRecord {
  if (!isObject(record)) return false;
  const { event, at, decision, lost, partitions } = record;
  if (typeof at !== 'string' || typeof decision !== 'string') return false;
  if (event === 'done') return true;
  return event === 'begun' && areObjects(lost) && areObjects(partitions) && partitions.every(({ to }) => isObject(to));
}

function areObjects(values: unknown): values is readonly Readonly<Record<string, unknown>>[] {
  return Array.isArray(values) && values.every(isObject);
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null;
}
