/** Which cut a waiting reader gets, and under which name. */
import { expect, test } from 'vitest';
import { SharedCuts } from '../../../../src/server/service/snapshots/shared-cuts.ts';
import { VirtualClock } from '../../../cluster/virtual-clock.ts';

const takeMs = 10;

/** The first `failures` attempts at a cut fail. */
function coordinator({ failures }: { failures: number }) {
  const clock = new VirtualClock();
  /** The names under which each attempt has opened views. */
  const attempts: string[][] = [];
  const released: string[] = [];
  const take = (_pauseMs: number, readers: { id: string }[]) => {
    const hasFailed = attempts.push(readers.map(({ id }) => id)) <= failures;
    return new Promise((resolve) => clock.after(takeMs, () => resolve(hasFailed ? 'changed' : undefined)));
  };
  const planCut = () => Promise.resolve({ take, release: () => undefined, partitions: [] });
  let drawn = 0;
  const cuts = new SharedCuts({
    backups: { planCut, defaultPauseMs: () => 100 } as never,
    map: { partitions: [] } as never,
    releaseViews: (ids) => void released.push(...ids),
    clock,
    drawId: () => `name-${(drawn += 1)}`,
    frameBytesMax: 1024,
    onFailure: (error) => expect.unreachable(String(error)),
  });
  const join = () => cuts.join({ from: Buffer.from('a'), to: null, owner: '', timeoutMs: 2000 });
  return { clock, attempts, released, join };
}

test('each attempt opens its views under a new name, and those of a failed one are released', async () => {
  const { clock, attempts, released, join } = coordinator({ failures: 1 });
  const { outcome } = await clock.until(join(), 2000);
  expect(attempts).toEqual([['name-1'], ['name-2']]);
  expect(outcome?.name).toBe('name-2');
  expect(released).toEqual(['name-1']);
});

test('a reader that arrives during a cut gets the next one', async () => {
  const { clock, attempts, join } = coordinator({ failures: 0 });
  const early = join();
  await clock.advance(takeMs / 2);
  expect(attempts).toEqual([['name-1']]);
  const { outcome } = await clock.until(Promise.all([early, join()]), 2000);
  expect(attempts).toEqual([['name-1'], ['name-2']]);
  expect(outcome.map((cut) => cut?.name)).toEqual(['name-1', 'name-2']);
});
