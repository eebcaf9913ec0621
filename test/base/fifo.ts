/** A named pipe that is read only on request. It is removed when the test ends. */
import { execFileSync } from 'node:child_process';
import { closeSync, constants, mkdtempSync, openSync, readSync, rmSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

export class Fifo {
  /** Blocking, like a shell's pipe. */
  readonly writer: number;
  readonly #own: number;

  constructor() {
    const directory = mkdtempSync(join(tmpdir(), 'flotilla-fifo-'));
    const path = join(directory, 'pipe');
    execFileSync('mkfifo', [path]);
    this.#own = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
    this.writer = openSync(path, 'w');
    onTestFinished(() => {
      for (const fd of [this.#own, this.writer]) closeSync(fd);
      rmSync(directory, { recursive: true });
    });
  }

  fill(): void {
    untilBlocked(() => writeSync(this.#own, '\n'.repeat(4096)));
  }

  /** Returns the pipe's contents. */
  read(): string {
    const buffer = Buffer.alloc(65_536);
    let text = '';
    untilBlocked(() => (text += buffer.toString('latin1', 0, readSync(this.#own, buffer))));
    return text;
  }
}

function untilBlocked(step: () => unknown): void {
  try {
    for (;;) step();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
  }
}
