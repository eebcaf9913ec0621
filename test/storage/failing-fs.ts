import fs from 'node:fs';
import { vi } from 'vitest';

const changes = [
  'renameSync',
  'mkdirSync',
  'rmSync',
  'rmdirSync',
  'symlinkSync',
  'copyFileSync',
  'writeFileSync',
] as const;

/** Runs `work` as if the process died after `count` synchronous changes to files. Returns whether it got that far. */
export async function crashesAfter(count: number, work: () => Promise<unknown>): Promise<boolean> {
  let left = count;
  const spies = changes.map((name) => {
    const real = fs[name] as (...args: unknown[]) => never;
    return vi.spyOn(fs, name).mockImplementation((...args: unknown[]) => {
      if ((left -= 1) < 0) throw Object.assign(new Error('ENOSPC: injected'), { code: 'ENOSPC' });
      return real(...args);
    });
  });
  try {
    await work();
  } catch (error) {
    if (left >= 0) throw error;
  } finally {
    for (const spy of spies) spy.mockRestore();
  }
  return left < 0;
}
