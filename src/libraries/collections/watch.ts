/** Watches the records of a collection. */
import { hasCode } from '../../client/flotilla-error.ts';
import type { WatchEvent } from '../../client/options/watch.ts';
import { maybeItemOf, type CollectionDefinition } from './definition.ts';
import { watchCall } from './options.ts';
import type { RecordEvent, RecordWatchOptions } from './types.ts';

export async function* watch<Value>(
  definition: CollectionDefinition<Value>,
  options: RecordWatchOptions,
): AsyncGenerator<RecordEvent<Value>> {
  const call = watchCall(options);
  const { store, records } = definition;
  const { id, initial = false } = options;
  const target = id === undefined ? { prefix: records.prefix } : { key: records.keyOf(id) };
  let start = options.from === undefined ? {} : { from: options.from };
  let hasMissed = false;
  for (;;) {
    try {
      for await (const event of store.watch({ ...call, ...target, ...start, initial, bookmarks: true })) {
        // The new watch has started by now, so a consumer that reads again at the reset misses nothing.
        if (hasMissed) yield { type: 'reset' };
        hasMissed = false;
        const recordEvent = await maybeEventOf(definition, event, options);
        if (recordEvent !== undefined) yield recordEvent;
      }
      return;
    } catch (error) {
      if (!hasCode(error, 'cursor_expired')) throw error;
      start = {};
      hasMissed = true;
    }
  }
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
  const item = await maybeItemOf(definition, { id, text: event.text() }, options);
  return item === undefined ? undefined : { type: 'put', ...item, cursor };
}
