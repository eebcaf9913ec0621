/** Finds a step of a split in an entry's body. */
import { asBuffer } from '../../base/bytes.ts';
import { CommandFormatError } from './byte-reader.ts';
import { decodeCommand } from './command.ts';
import type { SplitStep } from './commands/split-codec.ts';
import type { Command } from './commands/table.ts';

/** Undefined for another command, and for a body that cannot be decoded. */
export function splitStepIn(body: Uint8Array): SplitStep | undefined {
  const command = commandIn(body);
  return command?.type === 'split' ? command : undefined;
}

/** Undefined for a body that cannot be decoded. */
export function commandIn(body: Uint8Array): Command | undefined {
  try {
    return decodeCommand(asBuffer(body)).command;
  } catch (error) {
    if (error instanceof CommandFormatError) return undefined;
    throw error;
  }
}
