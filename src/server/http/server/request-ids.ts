/** Generates ids for requests that have none. The random prefix differs between nodes and between restarts. */
import { randomBytes } from 'node:crypto';

export class RequestIds {
  readonly #prefix = randomBytes(6).toString('base64url');
  #count = 0;

  next(): string {
    this.#count += 1;
    return `${this.#prefix}-${this.#count.toString(36)}`;
  }
}
