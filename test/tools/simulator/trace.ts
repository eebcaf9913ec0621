/** Keeps a running hash of all events, and prints them on request. */
import { silentLogger, type Logger } from '../../../src/base/logger.ts';
import type { Message } from '../../../src/core/raft/types.ts';
import type { PeerMessage } from '../../../src/core/ports/transport.ts';

export class SimTrace {
  readonly #print: ((line: string) => void) | undefined;
  readonly #now: () => number;
  #high = 0x811c9dc5;
  #low = 0x2545f491;

  constructor(now: () => number, print?: (line: string) => void) {
    this.#now = now;
    this.#print = print;
  }

  mix(...values: readonly number[]): void {
    for (const value of values) {
      this.#high = Math.imul(this.#high ^ (value | 0), 0x01000193);
      this.#low = Math.imul(this.#low ^ (this.#high >>> 13) ^ (value | 0), 0x85ebca6b);
    }
  }

  /** Prints a line without affecting the hash. `line` is called only if printing is on. */
  note(line: () => string): void {
    this.#print?.(`${this.#now().toFixed(3).padStart(11)} ${line()}`);
  }

  /** Prints a node's log lines among the events. */
  logger(nodeId: string): Logger {
    if (this.#print === undefined) return silentLogger;
    const log = (fields: object | string, message?: string): void =>
      this.note(() => `${nodeId} logs: ${message ?? ''} ${JSON.stringify(fields)}`);
    return { debug: log, info: log, warn: log, error: log, fatal: log };
  }

  text(text: string): void {
    for (let at = 0; at < text.length; at += 1) this.mix(text.charCodeAt(at));
  }

  message(direction: number, message: PeerMessage): void {
    if (message.type === 'TermStampRequest' || message.type === 'TermStampResponse') {
      this.mix(direction, this.#now() * 1000, message.type.length, message.round);
      if (message.type === 'TermStampResponse') this.mix(message.termStamp);
      return;
    }
    this.mix(direction, this.#now() * 1000, message.type.length, message.term, message.from, message.to);
    switch (message.type) {
      case 'AppendEntriesRequest':
        this.mix(message.prevLogIndex, message.entries.length, message.leaderCommit);
        break;
      case 'AppendEntriesResponse':
        this.mix(message.success ? 1 : 0, message.index, message.hintIndex);
        break;
      case 'Heartbeat':
        this.mix(message.leaderCommit, message.readRound, message.quiesce ? 1 : 0);
        break;
      case 'HeartbeatResponse':
        this.mix(message.readRound);
        break;
      case 'PreVoteRequest':
      case 'VoteRequest':
        this.mix(message.lastLogIndex, message.lastLogTerm);
        break;
      case 'PreVoteResponse':
      case 'VoteResponse':
        this.mix(message.granted ? 1 : 0);
        break;
      case 'TimeoutNow':
      case 'ReplicaRemoved':
        break;
    }
  }

  /** 16 hex digits. */
  hash(): string {
    return [this.#high, this.#low].map((half) => (half >>> 0).toString(16).padStart(8, '0')).join('');
  }
}

export function describeMessage(message: PeerMessage): string {
  if (message.type === 'TermStampRequest') return `${message.type} round ${message.round}`;
  if (message.type === 'TermStampResponse') return `${message.type} round ${message.round} stamp ${message.termStamp}`;
  return describeRaftMessage(message);
}

function describeRaftMessage(message: Message): string {
  const { type, term } = message;
  switch (message.type) {
    case 'AppendEntriesRequest': {
      const { prevLogIndex, prevLogTerm, entries, leaderCommit } = message;
      const last = prevLogIndex + entries.length;
      const range = entries.length === 0 ? 'probe' : `entries ${prevLogIndex + 1}..${last}`;
      return `${type} term ${term} ${range} after ${prevLogIndex}/${prevLogTerm} commit ${leaderCommit}`;
    }
    case 'AppendEntriesResponse':
      if (message.success) return `${type} term ${term} durable to ${message.index}`;
      return `${type} term ${term} refuses ${message.index}, try ${message.hintIndex}/${message.hintTerm}`;
    case 'Heartbeat':
      return `${type} term ${term} commit ${message.leaderCommit} round ${message.readRound}${message.quiesce ? ', then silence' : ''}`;
    case 'HeartbeatResponse':
      return `${type} term ${term} round ${message.readRound} stamp ${message.termStamp}`;
    case 'PreVoteRequest':
    case 'VoteRequest':
      return `${type} term ${term} last ${message.lastLogIndex}/${message.lastLogTerm}`;
    case 'PreVoteResponse':
    case 'VoteResponse':
      return `${type} term ${term} ${message.granted ? 'granted' : 'refused'}`;
    case 'TimeoutNow':
    case 'ReplicaRemoved':
      return `${type} term ${term}`;
  }
}
