/** Which commands may leave more behind than they found: those that a disk that is nearly full does not take. */
import type { Command, Operation } from './types.ts';

/** A transaction counts as what it may come to. */
export function grows(command: Command): boolean {
  switch (command.type) {
    case 'put':
      return true;
    case 'delete':
    case 'sweep':
      return false;
    case 'batch':
      // The idempotency record of a get holds the whole value.
      return command.items.some(
        ({ operation, dedup }) => puts(operation) || (operation.type === 'get' && dedup !== undefined),
      );
    case 'transaction':
      return command.then.some(puts) || command.otherwise.some(puts);
  }
}

function puts({ type }: Operation): boolean {
  return type === 'put';
}
