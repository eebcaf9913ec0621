/** A follower whose link delivers a large entry long after the heartbeats that were sent before it. */
import { expect, test } from 'vitest';
import type { Message } from '../../../../src/core/raft/types.ts';
import { replica } from '../member.ts';
import { Network } from '../network.ts';

const large = 'x'.repeat(100_000);

function carriesLarge(message: Message): boolean {
  return message.type === 'AppendEntriesRequest' && message.entries.some(({ body }) => body.length === large.length);
}

test('a leader that probes sends a large entry only once', () => {
  const network = new Network();
  network.campaign(1);
  network.isolate(3);
  network.propose(1, large);
  network.propose(1, 'small');
  network.run();
  network.heal();

  // The link is a queue. It delivers one message per tick, after a backlog of heartbeats.
  const queue: Message[] = [];
  let delivering: Message | undefined;
  let copies = 0;
  network.filter((message) => {
    if (message.to !== replica(3) || message === delivering) return true;
    queue.push(message);
    if (carriesLarge(message)) copies++;
    return false;
  });
  network.pass(20);
  for (let tick = 0; tick < 200; tick++) {
    delivering = queue.shift();
    if (delivering !== undefined) network.deliver(delivering);
    network.pass();
  }
  expect(network.appliedTexts(3).at(-1)).toBe('small');
  expect(copies).toBe(1);
  expect(network.leaders()).toEqual([1]);
});
