import { expect, test } from 'vitest';
import { DriveLoop } from '../../../src/cluster/host/drive-loop.ts';

/** Runs a loop whose turn starts with a failure, and returns its actions in order. */
function turnThatFails({ contain }: { readonly contain: boolean }): readonly string[] {
  const did: string[] = [];
  const turns: (() => void)[] = [];
  const loop = new DriveLoop({
    transport: { flush: () => did.push('sent') },
    storage: { flush: () => did.push('written') },
    schedule: (turn) => turns.push(turn),
    onTurn: () => {
      throw new Error('damaged');
    },
    contain: () => contain,
    onFailure: (error) => did.push(`failed: ${(error as Error).message}`),
  });
  loop.wake({ isWaiting: false, drive: () => did.push('driven') });
  for (const turn of turns) turn();
  return did;
}

test('a contained error at the start of a turn costs no replica its turn', () => {
  expect(turnThatFails({ contain: true })).toEqual(['driven', 'sent', 'written']);
});

test('any other error fails the node, and nothing of that turn is flushed', () => {
  expect(turnThatFails({ contain: false })).toEqual(['failed: damaged']);
});
