/** Predicts the stored keys that applying a command reads. Only prefetching uses it, so an error costs only time. */
import type { Operation } from './commands/operation.ts';
import { anyCommand, type Command } from './commands/table.ts';

export interface KeyRead {
  readonly key: Uint8Array;
  /** Otherwise the record's header is enough. */
  readonly needsValue: boolean;
}

export function keyReads(command: Command): readonly KeyRead[] {
  if ('share' in command) return keyReads(command.share);
  if (command.type === 'batch') return command.items.map(({ operation }) => readOf(operation));
  if (command.type !== 'transaction') return anyCommand.keys(command).map((key) => ({ key, needsValue: false }));
  return [
    ...command.compare.map(({ key, value }) => ({ key, needsValue: value !== undefined })),
    ...[...command.then, ...command.otherwise].map(readOf),
  ];
}

function readOf({ type, key }: Operation): KeyRead {
  return { key, needsValue: type !== 'put' && type !== 'delete' };
}
