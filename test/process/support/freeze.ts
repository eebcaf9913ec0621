import { readdirSync, readFileSync } from 'node:fs';
import { expect, vi } from 'vitest';
import type { TestNode } from '../../start-cluster.ts';

/** Pauses a node so that its files can be copied. Its threads keep writing until the signal has reached each of them. */
export async function freeze(node: TestNode): Promise<void> {
  node.pause();
  if (process.platform !== 'linux') return;
  const threads = `/proc/${node.pid}/task`;
  const isRunning = (thread: string) => !readFileSync(`${threads}/${thread}/stat`, 'utf8').includes(') T ');
  await vi.waitFor(() => expect(readdirSync(threads).filter(isRunning)).toEqual([]), { timeout: 60_000, interval: 5 });
}
