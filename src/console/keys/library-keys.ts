/** Recognizes the keys of collections and queues by their layouts, which the guides describe. */
import type { Key } from './key.ts';

export interface KeyOwner {
  readonly type: 'collection' | 'queue';
  /** It may include the end of a namespace that does not end with a slash. */
  readonly name: string;
}

const collectionKey =
  /([\w.:-]{1,64})\/(?:records\/|(?:multi-)?(?:index|unique)\/[^/]+\/[snb]:|builds\/(?:(?:multi-)?(?:index|unique)\/|catalog$))/;
/** The tag of a shard repeats the queue's name. Only a schedule has none. */
const queueKey = /([\w.:-]{1,64})\/(?:[a-z]+\/\{\1\.[\da-f]\}|schedules\/[^/]+$)/;

export function ownerOf(key: Key): KeyOwner | undefined {
  const queue = queueKey.exec(key)?.[1];
  if (queue !== undefined) return { type: 'queue', name: queue };
  const collection = collectionKey.exec(key)?.[1];
  return collection === undefined ? undefined : { type: 'collection', name: collection };
}
