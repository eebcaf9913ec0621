import type { Answer } from '../../replica/write/log-writes.ts';
import type { Driven } from '../../replica/options.ts';
import type { Transport } from '../../ports/transport.ts';

/**
 * Answers that waited for nothing but the disk: they leave without a turn of their replicas (`replica/write/log-writes.ts`).
 *
 * Safety: but in a turn of the node, as everything does. A node that was halted, as its directory can't be believed, or that failed, takes none any more: so it acknowledges
 * nothing either, though its disk goes on to write what it was given.
 */
export class DiskAnswers implements Driven {
  isWaiting = false;
  readonly #transport: Pick<Transport, 'send'>;
  readonly #wake: (driven: Driven) => void;
  #due: Answer[] = [];

  constructor(transport: Pick<Transport, 'send'>, wake: (driven: Driven) => void) {
    this.#transport = transport;
    this.#wake = wake;
  }

  readonly add = (answer: Answer): void => {
    this.#due.push(answer);
    this.#wake(this);
  };

  drive(): void {
    const due = this.#due;
    this.#due = [];
    for (const { from, to, message } of due) if (!from.isStopped) this.#transport.send(to, from.partition, message);
  }
}
