/** Port reservations of test clusters. */
import { expect, test, vi } from 'vitest';
import { freePorts, isPortFree } from '../../src/testing/ports.ts';

test('a port stays reserved while nothing listens on it, even against a caller that shares no memory', async () => {
  vi.resetModules();
  const other = await import('../../src/testing/ports.ts');
  expect(other.freePorts).not.toBe(freePorts);
  const drawsFrom = (draws: number[]) => () => draws.shift() ?? 0;
  const draws = Array.from({ length: 20 }, () => Math.random());
  const random = vi.spyOn(Math, 'random').mockImplementation(drawsFrom([...draws]));
  const [port = 0] = await freePorts(1);
  expect(await isPortFree(port)).toBe(true);
  random.mockImplementation(drawsFrom([...draws]));
  expect(await other.freePorts(1)).not.toContain(port);
  random.mockRestore();
});
