import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { formatBytes, ProgressBar, type ProgressOptions } from '../../src/cli/terminal/progress.ts';

function screen(options: ProgressOptions, terminal: { isTTY?: boolean; columns?: number } = { isTTY: true }) {
  const writes: string[] = [];
  return { writes, progress: new ProgressBar(options, { ...terminal, write: (text) => writes.push(text) }) };
}

describe('the progress bar', () => {
  beforeEach(() => {
    vi.stubEnv('TERM', 'xterm');
    vi.useFakeTimers({ toFake: ['performance'] });
  });
  afterEach(() => {
    vi.unstubAllEnvs();
    vi.useRealTimers();
  });

  it('redraws one line at most ten times a second, and erases it', () => {
    const { writes, progress } = screen({ label: 'Restoring', unit: 'keys', total: 4000 });
    progress.add(1000);
    progress.add(1000);
    vi.advanceTimersByTime(100);
    progress.add(1000);
    progress.clear();
    progress.clear();
    expect(writes).toEqual([
      '\rRestoring [======                  ]  25%  1,000 of 4,000 keys\x1b[K',
      '\rRestoring [==================      ]  75%  3,000 of 4,000 keys\x1b[K',
      '\r\x1b[K',
    ]);
  });

  it('shows a counter without a total, and never wraps', () => {
    const { writes, progress } = screen({ label: 'Reading', unit: 'bytes' }, { isTTY: true, columns: 12 });
    progress.add(1536);
    expect(writes).toEqual(['\rReading 1.5\x1b[K']);
  });

  it('prints nothing to a pipe', () => {
    const { writes, progress } = screen({ label: 'Reading', unit: 'keys' }, {});
    progress.add(1);
    progress.clear();
    expect(writes).toEqual([]);
  });

  it('formats sizes', () => {
    expect([0, 1023, 1024, 5 * 2 ** 30].map(formatBytes)).toEqual(['0 B', '1023 B', '1.0 KiB', '5.0 GiB']);
  });
});
