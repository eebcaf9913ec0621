import { expect, onTestFinished, test } from 'vitest';

interface Target {
  leadership(): Promise<string>;
  redirects(): Promise<number>;
  close(): Promise<void>;
}

test('a benchmark can query its cluster after a turn that outlasted the idle connection timeout', async () => {
  // Imported by URL, because the module imports dist/, which does not exist yet during type checking.
  const { startFlotilla } = (await import(new URL('../../../bench/lib/targets.js', import.meta.url).href)) as {
    startFlotilla: (options: object) => Promise<Target>;
  };
  // Node's agent does not reuse a connection whose announced keep-alive timeout is a second or less.
  const keepAliveTimeoutMs = 2000;
  const target = await startFlotilla({ partitions: 1, settings: { limits: { keepAliveTimeoutMs } } });
  onTestFinished(() => target.close());
  await target.redirects();
  await target.leadership();

  // Blocks the event loop, as preparing the next round's keys does, so the client misses that its connections close.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * keepAliveTimeoutMs);

  expect(await Promise.all([target.leadership(), target.redirects()])).toEqual([expect.stringContaining('leader'), 0]);
});
