/**
 * A client that writes a few keys under a new prefix and deletes the prefix.
 *
 * A prefix delete reports only a count, so it can enter the history only if the state of its keys is known. These keys
 * are written only by this client, and the delete starts after every put was acknowledged. A completed prefix delete
 * is then one successful delete of each key, and any other is one delete of unknown outcome. Later reads show whether
 * the keys are gone and whether their neighbours on both sides have survived.
 *
 * In some seeds the client then writes the keys again. Every request has had its response by then, so no step of the
 * delete may remove them, however long it has waited.
 */
import type { Operation } from '../../history/types.ts';
import type { SimTrace } from '../trace.ts';
import { Violation } from '../violation.ts';
import type { SimNode } from '../world/sim-node.ts';
import { retriesMax, retryPauseMs } from './attempt.ts';
import { clientContext } from './context.ts';
import { callService, type ServiceCallOptions } from './service-call.ts';

export interface PrefixDeletesOptions extends ServiceCallOptions {
  readonly trace: SimTrace;
  readonly nodes: readonly SimNode[];
  /** The mean time between two rounds, in ms. 0 turns the client off. */
  readonly everyMs: number;
  readonly timeoutMs: number;
  /** Whether the keys are written again after their delete. */
  readonly rewrites: boolean;
  /** The clock of the history. */
  readonly now: () => number;
  /** Runs and records a single-key operation. */
  readonly once: (
    request: Pick<Operation, 'op' | 'key'>,
    done: (operation: Operation) => void,
    nodes?: readonly SimNode[],
  ) => void;
  /** Announces a prefix delete. The returned function records its operations. */
  readonly begin: () => (operations: readonly Operation[]) => void;
}

/** A leader that was cut off, and a key of its partition. */
export interface IsolatedLeader {
  readonly node: SimNode;
  readonly key: string;
}

interface Round {
  /** Set for an extra round, which writes through the other nodes and starts its delete at this one. */
  readonly isolated: IsolatedLeader | undefined;
  readonly prefix: string;
  readonly keys: readonly string[];
  /** The sum of the counts reported so far. */
  deleted: number;
  requests: number;
  /** The client has left a request without its response, so the node may still be deleting. */
  isAbandoned: boolean;
}

const keysMax = 5;
/** Small enough that a partition takes several steps. */
const pageKeysMax = 2;
/** Steps that are refused at random, so that deletes fail halfway. */
const refusedShare = 0.03;
const cursorShare = 0.5;
/** With a hash tag, all keys are in one partition. Otherwise most pages of a large cluster are empty. */
const taggedShare = 0.7;

export class PrefixDeletes {
  readonly #options: PrefixDeletesOptions;
  #rounds = 0;
  #stopped = false;

  constructor(options: PrefixDeletesOptions) {
    this.#options = options;
  }

  start(): void {
    const { scheduler, random, everyMs } = this.#options;
    if (everyMs === 0) return;
    scheduler.after(random.exponential(everyMs), () => {
      if (!this.#stopped) this.#write(undefined);
    });
  }

  /** After `delayMs`, the leader may have a successor without knowing. */
  testIsolated(isolated: IsolatedLeader, delayMs: number): void {
    const { scheduler, everyMs, nodes } = this.#options;
    if (everyMs === 0 || nodes.length === 1) return;
    scheduler.after(delayMs, () => {
      if (!this.#stopped) this.#write(isolated);
    });
  }

  stop(): void {
    this.#stopped = true;
  }

  #write(isolated: IsolatedLeader | undefined): void {
    const { random, once, nodes, rewrites } = this.#options;
    this.#rounds += 1;
    const tag = isolated?.key ?? (rewrites && random.chance(taggedShare) ? this.#rounds : undefined);
    const stem = `prefix-${this.#rounds}:${tag === undefined ? '' : `{${tag}}`}`;
    const prefix = `${stem}/`;
    const keys = Array.from({ length: random.whole(1, keysMax) }, (_, index) => prefix + 'k'.repeat(index));
    // "0" follows "/", so the second neighbour is the exclusive end of the range.
    const written = [...keys, stem, `${stem}0`];
    const outcomes: Operation['outcome'][] = [];
    const round = { isolated, prefix, keys, deleted: 0, requests: 0, isAbandoned: false };
    const onPut = ({ outcome }: Operation): void => {
      if (outcomes.push(outcome) < written.length || this.#stopped) return;
      if (outcomes.every((one) => one === 'ok')) this.#delete(round);
      else this.#end(round);
    };
    const writers = nodes.filter((node) => node !== isolated?.node);
    for (const key of written) once({ op: 'put', key }, onPut, writers);
  }

  #end({ isolated }: Round): void {
    if (isolated === undefined) this.start();
  }

  #delete(round: Round): void {
    const { random, now, begin, once, rewrites } = this.#options;
    const record = begin();
    const call = now();
    this.#send(round, random.chance(cursorShare) ? '0' : undefined, (complete) => {
      const common = { process: 'prefix', op: 'delete', input: null, call, return: now() } as const;
      const result = complete
        ? ({ outcome: 'ok', output: { deleted: true } } as const)
        : ({ outcome: 'unknown', output: null } as const);
      record(round.keys.map((key) => ({ ...common, ...result, key })));
      if (this.#stopped) return;
      const key = random.pick(round.keys);
      once({ op: 'get', key }, () => this.#end(round));
      if (!rewrites || !complete || round.isAbandoned) return;
      for (const other of round.keys) once({ op: 'put', key: other }, () => undefined);
    });
  }

  #send(round: Round, cursor: string | undefined, done: (complete: boolean) => void): void {
    const { scheduler, random, nodes, trace, timeoutMs, violated } = this.#options;
    const node = round.requests === 0 && round.isolated !== undefined ? round.isolated.node : random.pick(nodes);
    const request = { prefix: Buffer.from(round.prefix), cursor, mayBeAbandoned: () => false, keysAtOnce: pageKeysMax };
    round.requests += 1;
    trace.note(() => `prefix delete of ${round.prefix} by ${node.nodeId} from ${cursor ?? 'the start'}`);
    callService(
      this.#options,
      {
        node,
        waitMs: 2 * timeoutMs,
        intercept: (step) => (random.chance(refusedShare) ? undefined : step),
        run: (kv) => kv.deletePrefix(request, clientContext(timeoutMs)),
      },
      (reply) => {
        const outcome = reply.type === 'response' ? reply.result : undefined;
        if (outcome?.type === 'refused') return violated(new Error(`a prefix delete was refused: ${outcome.detail}`));
        round.isAbandoned ||= reply.type === 'lost';
        round.deleted += outcome?.deleted ?? 0;
        trace.text(`prefix ${round.deleted}`);
        const complete = outcome?.type === 'deleted' && outcome.cursor === undefined;
        // An earlier request may have deleted keys without counting them.
        const least = complete && round.requests === 1 ? round.keys.length : 0;
        if (round.deleted < least || round.deleted > round.keys.length) {
          const detail = `${round.prefix} had ${round.keys.length} keys, but ${round.deleted} were reported deleted`;
          violated(new Violation('prefix delete', detail));
        }
        if (complete || this.#stopped || round.requests > retriesMax) return done(complete);
        const next = outcome?.type === 'deleted' ? outcome.cursor : cursor;
        scheduler.after(retryPauseMs, () => this.#send(round, next, done));
      },
    );
  }
}
