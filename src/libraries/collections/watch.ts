/** Watches the records of a collection. */
import { hasCode } from '../../client/flotilla-error.ts';
import type { WatchEvent } from '../../client/options/watch.ts';
import { maybeItemOf, type CollectionDefinition } from './definition.ts';
import { watchCall } from './options.ts';
import type { RecordEvent, RecordWatchOptions } from './types.ts';

/** It calls `store.watch` at once, so that the watch sees the store's later writes even if its loop starts after them. */
export function watch<Value>(
  definition: CollectionDefinition<Value>,
  options: RecordWatchOptions,
): AsyncIterableIterator<RecordEvent<Value>> {
  const call = watchCall(options);
  const { store, records } = definition;
  const { id, initial = false } = options;
  const target = id === undefined ? { prefix: records.prefix } : { key: records.keyOf(id) };
  const request = { ...call, ...target, initial, bookmarks: true };
  let source = store.watch({ ...request, from: options.from });

  async function* follow(): AsyncGenerator<RecordEvent<Value>, undefined> {
    let hasMissed = false;
    for (;;) {
      try {
        for await (const event of source) {
          // The new watch has started by now, so a consumer that reads again at the reset misses nothing.
          if (hasMissed) yield { type: 'reset' };
          hasMissed = false;
          const recordEvent = await maybeEventOf(definition, event, options);
          if (recordEvent !== undefined) yield recordEvent;
        }
        return;
      } catch (error) {
        if (!hasCode(error, 'cursor_expired')) throw error;
        source = store.watch(request);
        hasMissed = true;
      }
    }
  }

  const events = follow();
  return {
    [Symbol.asyncIterator]() {
      return this;
    },
    next: () => events.next(),
    async return() {
      // A generator's own `return` would wait for a pending `next`, and would not end a source that it has not begun.
      await source[Symbol.asyncIterator]().return?.();
      return events.return(undefined);
    },
  };
}

async function maybeEventOf<Value>(
  definition: CollectionDefinition<Value>,
  event: WatchEvent,
  options: RecordWatchOptions,
): Promise<RecordEvent<Value> | undefined> {
  const { cursor } = event;
  if (event.type === 'bookmark') return undefined;
  if (event.type === 'synced') return { type: 'synced', cursor };
  const id = definition.records.idOf(event.keyText);
  if (event.type !== 'put') return { type: event.type, id, cursor };
  const item = await maybeItemOf(definition, { id, text: event.text(), source: event }, options);
  return item === undefined ? undefined : { type: 'put', ...item, cursor };
}
