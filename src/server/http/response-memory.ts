/** Counts a response against the node's memory budget until it has been sent. */
import type { Writable } from 'node:stream';
import type { RequestMemory } from '../service/memory-budget.ts';
import type { Exchange } from './server/exchange.ts';

/** Call when the handler is done. From then on only the unsent response counts, until it is sent or dropped. */
export function releaseWhenSent(memory: RequestMemory, exchange: Exchange): void {
  const { connection } = exchange;
  // A direct connection has no response object. It writes to the socket, one response at a time.
  const isDirect = exchange.body !== undefined;
  const output: Writable = isDirect ? connection.socket : exchange.node.response;
  // A watch outlives its handler and has a budget of its own.
  memory.finish(exchange.isFinished ? output.writableLength : 0);
  if (!memory.isCharged) return;
  const release = (): void => {
    memory.finish(0);
    unsubscribe();
  };
  const unsubscribe = connection.whenClosed(release);
  output.once(isDirect ? 'drain' : 'finish', release);
}
