/** Finds a step of a split in an entry's body. */
import { asBuffer } from '../../base/bytes.ts';
import { CommandFormatError } from './byte-reader.ts';
import { decodeCommand } from './command.ts';
import type { SplitStep } from './commands/split.ts';

/** Undefined for another command, and for a body that cannot be decoded. */
export function splitStepIn(body: Uint8Array): SplitStep | undefined {
  try {
    const { command } = decodeCommand(asBuffer(body));
    return command.type === 'split' ? command : undefined;
  } catch (error) {
    if (error instanceof CommandFormatError) return undefined;
    throw error;
  }
}
