/**
 * Estimates what a write adds to a copy, if its conditions hold. The size of its command says little about that: a touch
 * rewrites a stored value, and an idempotency record holds every value that its request has read.
 *
 * Besides the writes to moving keys, grants of leases and writes with an idempotency record have a cost, because the
 * child inherits those rows. Renewals, the ends of leases and the steps that unlock keys always pass the meter.
 */
import { requestOf, type DecodedCommand } from '../../core/kv/command.ts';
import type { Operation } from '../../core/kv/commands/operation.ts';
import { anyCommand, anyOperation, type Command } from '../../core/kv/commands/table.ts';
import { readBytesOf } from '../../core/kv/commands/trials.ts';
import type { TwoPhaseCommand } from '../../core/kv/commands/two-phase-codec.ts';
import { containsKey, type HashRange } from '../../core/kv/range-record.ts';

export interface CopyCost {
  readonly rows: number;
  readonly bytes: number;
}

export interface CostSource {
  /** The child's keys. It also inherits every lease and idempotency record, wherever their keys are. */
  readonly range: HashRange;
  readonly valueBytes: (key: Uint8Array) => number;
}

const nothing: CopyCost = { rows: 0, bytes: 0 };
const smallRow: CopyCost = { rows: 1, bytes: 0 };

export function costOfWrite(source: CostSource, write: DecodedCommand): CopyCost {
  const isRecorded = requestOf(write) !== undefined;
  return sum([costOfCommand(source, write.command, isRecorded), isRecorded ? smallRow : nothing]);
}

function costOfCommand(source: CostSource, command: Command, isRecorded: boolean): CopyCost {
  switch (command.type) {
    case 'put':
    case 'delete':
      return costOfOperation(source, command, isRecorded);
    case 'batch':
      return sum(
        command.items.flatMap(({ operation, dedup }) => [
          costOfOperation(source, operation, isRecorded || dedup !== undefined),
          dedup === undefined ? nothing : smallRow,
        ]),
      );
    case 'transaction': {
      const then = sum(command.then.map((operation) => costOfOperation(source, operation, isRecorded)));
      const otherwise = sum(command.otherwise.map((operation) => costOfOperation(source, operation, isRecorded)));
      return { rows: Math.max(then.rows, otherwise.rows), bytes: Math.max(then.bytes, otherwise.bytes) };
    }
    case 'two_phase': {
      // A prepare pays for the step that applies its share, which must not wait.
      const { rows, bytes } = 'share' in command ? costOfCommand(source, command.share, isRecorded) : nothing;
      return { rows, bytes: bytes + (isRecorded ? carriedReadBytes(command) : 0) };
    }
    case 'lease':
      // The other steps end leases, which releases locks, and the hand-over waits for them.
      return anyCommand.grows(command) ? smallRow : nothing;
    case 'restore':
    case 'sweep':
    case 'split':
      return nothing;
  }
}

function costOfOperation({ range, valueBytes }: CostSource, operation: Operation, isRecorded: boolean): CopyCost {
  const { type, key } = operation;
  if (type === 'get') return isRecorded ? { rows: 0, bytes: valueBytes(key) } : nothing;
  if (!containsKey(range, key)) return nothing;
  const bytes = anyOperation.bytes(operation) + (type === 'touch' ? valueBytes(key) : 0);
  return mayAttach(operation) ? { rows: 2, bytes: bytes + key.length } : { rows: 1, bytes };
}

/** A key's attachment to a lease is a row of its own. */
function mayAttach(operation: Operation): boolean {
  return 'keepLease' in operation || (operation.type === 'put' && operation.lease !== undefined);
}

/** The values that the prepares of a transaction have read, which this step brings to its home. */
function carriedReadBytes(command: TwoPhaseCommand): number {
  if (command.step === 'decide') return readBytesOf(command.result);
  if (command.step !== 'commit') return 0;
  return Math.max(readBytesOf(command.others.then), readBytesOf(command.others.otherwise));
}

function sum(costs: readonly CopyCost[]): CopyCost {
  return costs.reduce((total, { rows, bytes }) => ({ rows: total.rows + rows, bytes: total.bytes + bytes }), nothing);
}
