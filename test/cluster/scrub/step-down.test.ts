/** A diverged leader transfers its leadership, within a time limit. */
import { expect, test } from 'vitest';
import { stepDown, type StepDownOptions } from '../../../src/cluster/scrub/step-down.ts';
import type { TransferResult } from '../../../src/core/raft/types.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { VirtualClock } from '../virtual-clock.ts';

const transferees = ['n2', 'n3'] as NodeId[];
const attemptMs = 600;

/** Leads until 10 ms after a transfer to an able transferee has started. */
class Led {
  readonly clock = new VirtualClock();
  readonly asked: NodeId[] = [];
  leads = true;
  readonly #able: readonly string[];
  readonly #answer: TransferResult;

  constructor(able: readonly string[], answer: TransferResult = { type: 'started' }) {
    this.#able = able;
    this.#answer = answer;
  }

  stepDown(): ReturnType<typeof stepDown> {
    const replica = {
      status: () => ({ role: this.leads ? 'leader' : 'follower' }),
      leadership: {
        transfer: (to: NodeId) => {
          this.asked.push(to);
          this.clock.after(10, () => {
            if (this.#able.includes(to)) this.leads = false;
          });
          return this.#answer;
        },
      },
    } as unknown as StepDownOptions['replica'];
    return stepDown({ clock: this.clock, replica, transferees, attemptMs });
  }
}

test('the first transferee that can takes over', async () => {
  const led = new Led(['n2', 'n3']);
  expect(await led.clock.until(led.stepDown(), 1000)).toEqual({ outcome: true, tookMs: 10 });
  expect(led.asked).toEqual(['n2']);
});

test('when one does not take over in time, the next is tried', async () => {
  const led = new Led(['n3']);
  const { outcome, tookMs } = await led.clock.until(led.stepDown(), 2000);
  expect([outcome, led.asked]).toEqual([true, transferees]);
  expect(tookMs).toBeLessThanOrEqual(attemptMs + 20);
});

test('one that is refused is not waited for', async () => {
  const led = new Led([], { type: 'refused', reason: 'it is no voter' });
  expect(await led.clock.until(led.stepDown(), 1000)).toEqual({ outcome: false, tookMs: 0 });
  expect(led.asked).toEqual(transferees);
});

test('failure is reported after every transferee has had its time', async () => {
  const led = new Led([]);
  const { outcome, tookMs } = await led.clock.until(led.stepDown(), 3000);
  expect([outcome, led.asked]).toEqual([false, transferees]);
  expect(tookMs).toBeLessThanOrEqual(2 * (attemptMs + 10));
});

test('a replica that no longer leads starts no transfer', async () => {
  const led = new Led(['n2']);
  led.leads = false;
  expect(await led.clock.until(led.stepDown(), 100)).toEqual({ outcome: true, tookMs: 0 });
  expect(led.asked).toEqual([]);
});
