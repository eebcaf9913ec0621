/**
 * Lets the updates and transactions of one store take turns on a contended key or range. Of the attempts that read the same
 * version only one can succeed, so running them together wastes all the others.
 *
 * Turns affect only progress: the cluster still checks every write. They cannot deadlock. A ticket joins all its queues
 * at once, so the queues agree on the order of tickets, and a turn that takes too long ends by itself.
 */
import { performance } from 'node:perf_hooks';
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';
import { isRangeName } from './key-names.ts';

/** Keys and ranges are named as in `key-names.ts`. */
export interface TicketRequest {
  readonly names: readonly string[];
  /** The call has already lost an attempt. A call on its first attempt may turn out only to read the keys. */
  readonly isRetry: boolean;
  /** Whether the application's function is running, as opposed to waiting for the store. */
  readonly isInFunction: () => boolean;
  /** Called when the call may continue, with or without the turn. */
  readonly wake: () => void;
}

export interface KeyTurnTicket extends TicketRequest {
  readonly queues: readonly TicketQueue[];
  state: 'waiting' | 'holding' | 'ended';
  timer?: NodeJS.Timeout;
}

/** It exists only while it has tickets. */
interface TicketQueue {
  readonly name: string;
  /** In order of arrival. */
  readonly tickets: Set<KeyTurnTicket>;
  /** How long the last attempt took. */
  attemptMs: number;
  succeededAtMs: number;
  /** Consecutive turns that were lost to other clients. */
  losses: number;
}

export interface FinishedAttempt {
  readonly tookMs: number;
  /** The keys that it wrote, or tried to. */
  readonly written: readonly string[];
  readonly succeeded: boolean;
}

/** Bounds how long a slow function, a nested call or a locked key can hold up the other calls. */
const turnMsMax = 1000;
const turnMsMin = 100;

const byOwner = new WeakMap<object, KeyTurns>();

export class KeyTurns {
  readonly #queues = new Map<string, TicketQueue>();

  /** The turns of the calls that share `owner`: a store, its namespaces and its locks. */
  static of(owner: object): KeyTurns {
    return byOwner.getOrInsertComputed(owner, () => new KeyTurns());
  }

  hasQueue(name: string): boolean {
    return this.#queues.has(name);
  }

  /** False while the holder's function runs, because a call made then may be nested in it and must not wait for it. */
  isBusy(name: string): boolean {
    const first = firstOf(this.#queues.get(name));
    return first !== undefined && !(first.state === 'holding' && first.isInFunction());
  }

  join(request: TicketRequest): KeyTurnTicket {
    const queues = request.names.map((name) => this.#queueOf(name));
    const ticket: KeyTurnTicket = { ...request, queues, state: 'waiting' };
    for (const { tickets } of queues) tickets.add(ticket);
    this.#maybeGrant(ticket);
    return ticket;
  }

  leave(ticket: KeyTurnTicket): void {
    if (ticket.state !== 'ended') this.#end([ticket]);
  }

  /** Ends a turn. On keys that it only read, releases all first attempts, or readers would keep the queue alive. */
  finish(ticket: KeyTurnTicket, { tookMs, written, succeeded }: FinishedAttempt): void {
    if (ticket.state !== 'holding') return this.leave(ticket);
    for (const queue of ticket.queues) {
      queue.attemptMs = tookMs;
      if (!succeeded) continue;
      queue.succeededAtMs = performance.now();
      queue.losses = 0;
    }
    const writes = new Set(written);
    const unwritten = ticket.queues.filter(({ name }) => !writes.has(name));
    this.#end([ticket, ...ticketsOf(unwritten).filter(({ isRetry }) => !isRetry)]);
  }

  /**
   * The holder has lost to another client, and keeps the turn while it backs off. The store then competes as one
   * caller, however many it has. Returns the number of consecutive losses.
   */
  lose(ticket: KeyTurnTicket): number {
    clearTimeout(ticket.timer);
    return Math.min(...ticket.queues.map((queue) => (queue.losses += 1)));
  }

  #queueOf(name: string): TicketQueue {
    return this.#queues.getOrInsertComputed(name, () => ({
      name,
      tickets: new Set(),
      attemptMs: 0,
      succeededAtMs: -Infinity,
      losses: 0,
    }));
  }

  #maybeGrant(ticket: KeyTurnTicket | undefined): void {
    if (ticket?.state !== 'waiting' || !ticket.queues.every((queue) => firstOf(queue) === ticket)) return;
    ticket.state = 'holding';
    ticket.timer = setTimeout(
      () => this.#end([ticket, ...ticketsOf(ticket.queues).filter(skipsSlowTurn)]),
      turnMsOf(ticket),
    );
    ticket.wake();
  }

  #end(ended: readonly KeyTurnTicket[]): void {
    const queues = new Set(ended.flatMap((ticket) => ticket.queues));
    for (const ticket of ended) {
      if (ticket.state === 'waiting') ticket.wake();
      ticket.state = 'ended';
      clearTimeout(ticket.timer);
      for (const { tickets } of ticket.queues) tickets.delete(ticket);
    }
    for (const queue of queues) {
      if (queue.tickets.size === 0) this.#queues.delete(queue.name);
      else this.#maybeGrant(firstOf(queue));
    }
  }
}

/** A first attempt may be about to read a key that stays locked, so its turn is only a few times the last attempt. */
function turnMsOf({ isRetry, queues }: KeyTurnTicket): number {
  if (isRetry) return turnMsMax;
  return Math.min(turnMsMax, Math.max(turnMsMin, ...queues.map(({ attemptMs }) => 4 * attemptMs)));
}

/**
 * A turn that takes too long lets everything behind it run, except the calls that have already lost on a range. Their
 * scans cost so much more than gets that they would make the next turn too long as well.
 */
function skipsSlowTurn({ isRetry, names }: KeyTurnTicket): boolean {
  return !isRetry || !names.some(isRangeName);
}

function firstOf(queue: TicketQueue | undefined): KeyTurnTicket | undefined {
  return queue?.tickets.values().next().value;
}

function ticketsOf(queues: readonly TicketQueue[]): KeyTurnTicket[] {
  return [...new Set(queues.flatMap(({ tickets }) => [...tickets]))];
}
