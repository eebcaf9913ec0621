/**
 * Finds the keys that a log entry has given a new TTL. A touch has no watch event, so `changes.ts` does not show it.
 * The log does not record whether a touch succeeded either, so every one that may have run is reported.
 */
import { asBuffer } from '../../base/bytes.ts';
import { decodeCommand } from './command.ts';
import type { Operation } from './commands/operation.ts';
import type { Command } from './commands/table.ts';
import { operationsOf } from './changes.ts';

/**
 * A transaction that spans partitions touches its keys when it is decided or finished, but names them only in its
 * prepare. `bodyOf` returns the command with a revision. Undefined if that command is needed and not available.
 */
export function touchedKeys(
  body: Uint8Array,
  bodyOf: (revision: number) => Uint8Array | undefined,
): readonly Uint8Array[] | undefined {
  const command = commandOf(body);
  if (command.type !== 'two_phase' || (command.step !== 'decide' && command.step !== 'finish')) {
    return touchedBy(operationsOf(command));
  }
  const { branch } = command.step === 'decide' ? command.decision : command;
  if (branch === 'neither') return [];
  const prepared = bodyOf(command.step === 'decide' ? command.id.revision : command.revision);
  const prepare = prepared && commandOf(prepared);
  return prepare?.type === 'two_phase' && prepare.step === 'prepare' ? touchedBy(prepare.share[branch]) : undefined;
}

function commandOf(body: Uint8Array): Command {
  return decodeCommand(asBuffer(body)).command;
}

function touchedBy(operations: readonly Operation[]): readonly Uint8Array[] {
  return operations.filter(({ type }) => type === 'touch').map(({ key }) => key);
}
