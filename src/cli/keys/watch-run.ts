/** `flotilla watch` and `flotilla cursor`. */
import { isListingCursor } from '../../api/watch-cursor.ts';
import { FlotillaError } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { definedOnly } from './run.ts';
import { refusePattern, type LiteralFlags } from './pattern.ts';
import { line, print, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { coalesced, type CountedEvent } from './watch-bursts.ts';
import { runForEvent } from './watch-command.ts';
import { jsonLine, textLine } from './watch-lines.ts';
import { maybeReportUnstartable } from '../child/start-failure.ts';
import { Interruption } from '../terminal/interruption.ts';

export interface WatchFlags extends ClientFlags, LiteralFlags {
  readonly key?: string;
  readonly from?: string;
  readonly initial?: boolean;
  readonly coalesce?: boolean;
  readonly transactions?: boolean;
}

interface WatchConsumer {
  /** Aborted when the user stops the watch. */
  readonly stop: AbortSignal;
  /** Resolves to false if the event was not handled. The watch then ends, with the cursor from before the event. */
  consume(event: CountedEvent): Promise<boolean>;
}

/** After these errors, the same cursor would be refused again: it is wrong, too old, or from a replaced cluster. */
const cursorRefusals = ['invalid_argument', 'invalid_request', 'cursor_expired', 'wrong_cluster'];

export async function runCursor(prefix: string | undefined, flags: WatchFlags): Promise<void> {
  await withStore(flags, async (store) => {
    await refusePattern(store, prefix, flags);
    const cursor = await store.watchCursor(definedOnly({ prefix, key: flags.key, transactions: flags.transactions }));
    return print(flags.json === true ? line({ cursor }) : `${cursor}\n`);
  });
}

/** Prints each change, or runs `command` for it. Ctrl-C is the normal way to stop and gives exit code 0. */
export async function runWatch(
  prefix: string | undefined,
  command: readonly string[],
  flags: WatchFlags,
): Promise<void> {
  const consumer = command.length === 0 ? printer(flags) : commandRunner(command, flags);
  if (consumer === undefined) return;
  await withStore(flags, async (store) => {
    await refusePattern(store, prefix, flags);
    const { key, from, initial, transactions = command.length > 0 } = flags;
    if (initial === true && from !== undefined && !isListingCursor(from)) {
      throw invalidArgument(
        'This cursor resumes changes only, so it cannot be combined with --initial. ' +
          'Omit --from to list the current entries, or omit --initial to resume.',
      );
    }
    const options = definedOnly({ prefix: prefix === '' ? undefined : prefix, key, from });
    let cursor = from;
    try {
      const watched = { ...options, initial, bookmarks: true, signal: consumer.stop };
      const events = transactions ? store.watch({ ...watched, transactions }) : store.watch(watched);
      for await (const event of flags.coalesce === true ? coalesced(events) : events) {
        // The stream is not read meanwhile, so a slow consumer leaves the backlog on the node.
        if (consumer.stop.aborted || !(await consumer.consume(event))) break;
        ({ cursor } = event);
      }
    } catch (error) {
      if (error instanceof FlotillaError && cursorRefusals.includes(error.code)) cursor = undefined;
      throw error;
    } finally {
      // Scripts parse this line.
      if (cursor !== undefined && cursor !== '') printNotice(`go on with --from ${cursor}`);
    }
  });
}

/** A second Ctrl-C exits at once. */
function printer({ json }: WatchFlags): WatchConsumer {
  const stop = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stop.abort());
  return {
    stop: stop.signal,
    consume: async (event) => {
      const text = json === true ? jsonLine(event) : textLine(event);
      return text === undefined || print(text);
    },
  };
}

/** Returns undefined if the command cannot be started. The first change, which would show that, may be days away. */
function commandRunner(command: readonly string[], { json }: WatchFlags): WatchConsumer | undefined {
  const exitCode = maybeReportUnstartable(command[0] ?? '');
  if (exitCode !== undefined) {
    process.exitCode = exitCode;
    return undefined;
  }
  const { signal: stop } = new Interruption();
  return {
    stop,
    consume: async (event) =>
      event.type === 'bookmark' || event.type === 'synced' || runForEvent(event, { command, json, stop }),
  };
}
