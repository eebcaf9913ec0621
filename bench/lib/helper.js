/** A benchmark subprocess that receives jobs and returns results as IPC messages. */
import { on, once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { spawnTied } from './processes.js';

export class Helper {
  #child;
  #messages;

  /** `program` is a file of this directory. */
  constructor(program, args = []) {
    const path = fileURLToPath(new URL(program, import.meta.url));
    this.#child = spawnTied(process.execPath, [path, ...args], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
    // Buffers messages until they are read.
    this.#messages = on(this.#child, 'message', { close: ['exit'] });
  }

  get pid() {
    return this.#child.pid;
  }

  ask(message) {
    this.#child.send(message);
    return this.nextMessage();
  }

  /** The next message. Rejects when the process has ended. */
  async nextMessage() {
    const { value, done } = await this.#messages.next();
    if (done) throw new Error(`a benchmark subprocess exited early: ${this.#child.spawnargs.join(' ')}`);
    return value[0];
  }

  async stop() {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    const gone = once(this.#child, 'exit');
    this.#child.kill('SIGKILL');
    await gone;
  }
}
