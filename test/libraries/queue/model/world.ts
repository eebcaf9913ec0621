/** Runs the library beside the model. Each commit is one step of the model, after which both must hold the same jobs. */
import assert from 'node:assert/strict';
import type { Store } from '../../../../src/client/connect.ts';
import type { queue, Queue } from '../../../../src/libraries/queue/queue.ts';
import type { Random } from '../../../tools/simulator/random.ts';
import { attemptsMax, backoffMs, Model } from './model.ts';
import { SimulatedStore, type Commit } from './simulated-store.ts';
import { storedJobs, type ObservedJobs } from './stored-jobs.ts';

/** Applies a commit to the model. `world.stored` already shows its result. */
type Step<Result> = (commit: Commit & { readonly before: ObservedJobs }) => Result;

interface QueueClient {
  readonly store: Store;
  readonly jobs: Queue<string>;
}

const commitsShown = 15;

export class World {
  readonly random: Random;
  readonly store: SimulatedStore;
  readonly model = new Model();
  /** One line for each commit that has written something. */
  readonly trace: string[] = [];
  stored: ObservedJobs = new Map();
  /** The first violation. It is kept here, because a worker would catch it. */
  failure: Error | undefined;
  readonly #declare: typeof queue;

  constructor(random: Random, declare: typeof queue) {
    this.random = random;
    this.store = new SimulatedStore(random.stream('network'));
    this.#declare = declare;
  }

  readonly fail = (cause: unknown): void => {
    const lines = [String(cause), 'The last commits:', ...this.trace.slice(-commitsShown)];
    this.failure ??= new Error(lines.join('\n'), { cause });
  };

  /** Makes a call, which must return what the model's last step returned. */
  async call<Result>(name: string, real: (client: QueueClient) => Promise<Result>, step: Step<Result>): Promise<void> {
    let expected: Result | undefined;
    const result = await real(this.client(name, (commit) => (expected = step(commit))));
    assert.deepEqual({ name, result }, { name, result: expected });
  }

  client(name: string, step: Step<unknown>): QueueClient {
    const store = this.store.client((commit) => {
      const writes = [...commit.writes].map(([key, value]) => (value === undefined ? '-' : '+') + key);
      if (writes.length > 0) this.trace.push(`${Date.now()} ms, ${name}: ${writes.join(' ')}`);
      try {
        const before = this.stored;
        if (writes.length > 0) this.stored = storedJobs(this.store);
        step({ ...commit, before });
        this.model.addOccurrences(this.stored);
        this.model.compare(this.stored);
      } catch (error) {
        this.fail(`${name}: ${String(error)}`);
      }
    });
    return { store, jobs: this.#declare<string>(store, 'q', { attempts: attemptsMax, backoff: `${backoffMs}ms` }) };
  }
}
