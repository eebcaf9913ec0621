import { expect, onTestFinished, test } from 'vitest';

interface Target {
  leadership(): Promise<string>;
  redirects(): Promise<number>;
  close(): Promise<void>;
}

test('a benchmark can query its cluster after a turn that outlasted the idle connection timeout', async () => {
  // By its address: it imports what is built, which is not there yet when types are checked.
  const { startFlotilla } = (await import(new URL('../../bench/lib/targets.js', import.meta.url).href)) as {
    startFlotilla: (options: object) => Promise<Target>;
  };
  // Node's agent keeps no connection of which it is told a second or less.
  const keepAliveTimeoutMs = 2000;
  const target = await startFlotilla({ partitions: 1, settings: { limits: { keepAliveTimeoutMs } } });
  onTestFinished(() => target.close());
  await target.redirects();
  await target.leadership();

  // Busy, as with the keys of the next turn: it does not hear that the nodes hang up.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * keepAliveTimeoutMs);

  expect(await Promise.all([target.leadership(), target.redirects()])).toEqual([expect.stringContaining('leader'), 0]);
});
