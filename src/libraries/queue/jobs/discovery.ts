/** Finds the queues of a store by the shape of their keys, because there is no register of them. */
import { folders } from './layout.ts';
import type { QueueKeyRange, QueueStore } from './port.ts';

export interface FoundQueue {
  /** The prefix of the namespace in which the queue was declared, or `''`. */
  readonly namespace: string;
  readonly name: string;
}

export interface FoundQueues {
  readonly queues: FoundQueue[];
  /** The folders that were not searched to their end. */
  readonly skipped: string[];
}

export interface Search {
  /** Searches only the keys with this prefix, and needs a grant only for those. */
  readonly prefix?: string;
  /** Skips no folder. It then lists every key that is not part of a queue. */
  readonly everywhere?: boolean;
  /** After this many pages of keys, the rest of the prefix is skipped. Default: no limit. */
  readonly pagesMax?: number;
}

/** For a search that runs unasked, on a store that may hold millions of keys without folders. */
export const quickSearchPages = 30;
const keysPerPage = 1000;
/** It ends a shard's tag, so a queue of any length is listed as a few folders. */
const delimiter = '}/';
const shardFolder = new RegExp(`/(?:${folders.join('|')})/\\{([\\w.:-]{1,64})\\.[\\da-f]\\}/$`);
/** No key that is valid UTF-8 sorts after a prefix and this. */
const lastCharacter = '\u{10ffff}';

/**
 * A folder in which a whole page has no queue is taken for the application's data, and the rest of it is skipped. That
 * can hide only a queue in a namespace within such a folder.
 */
export async function findQueues(store: Pick<QueueStore, 'keys'>, search: Search = {}): Promise<FoundQueues> {
  const { prefix = '', everywhere = false, pagesMax = Infinity } = search;
  const queues = new Map<string, FoundQueue>();
  const skipped: string[] = [];
  let position: { after?: string } = {};
  for (let pages = 0; pages < pagesMax; pages += 1) {
    const page = await store.keys({ prefix, ...position, delimiter, limit: keysPerPage });
    const found = page.flatMap((key) => queueOf(key) ?? []);
    for (const queue of found) queues.set(queue.namespace + queue.name, queue);
    if (page.length < keysPerPage) return { queues: [...queues.values()], skipped };

    const last = page.at(-1) as string;
    const folder = commonFolder(page[0] as string, last);
    const isSkipped = !everywhere && found.length === 0 && folder.length > prefix.length && !skipped.includes(folder);
    if (isSkipped) skipped.push(folder);
    position = { after: isSkipped ? folder + lastCharacter : last };
  }
  return { queues: [...queues.values()], skipped: [...skipped, prefix] };
}

/**
 * Returns a view of the store that sends no listing or count for a part of the queue that is empty now. The status of a
 * quiet queue then takes a few requests instead of fifty. It is for one round of reads, and never for a change.
 */
export async function withoutEmptyShards(store: QueueStore, queue: string): Promise<QueueStore> {
  const used = await store.keys({ prefix: `${queue}/`, delimiter, limit: keysPerPage });
  if (used.length === keysPerPage) return store;
  const isUsed = ({ prefix }: QueueKeyRange): boolean =>
    used.some((key) => key.startsWith(prefix) || prefix.startsWith(key));
  return {
    ...store,
    entries: async (request) => (isUsed(request) ? store.entries(request) : []),
    keys: async (request) => (isUsed(request) ? store.keys(request) : []),
    count: async (range) => (isUsed(range) ? store.count(range) : 0),
  };
}

function queueOf(key: string): FoundQueue | undefined {
  const match = shardFolder.exec(key);
  const name = match?.[1];
  const path = key.slice(0, match?.index);
  return name !== undefined && path.endsWith(name) ? { namespace: path.slice(0, -name.length), name } : undefined;
}

function commonFolder(one: string, other: string): string {
  let length = 0;
  while (length < one.length && one[length] === other[length]) length += 1;
  const common = one.slice(0, length);
  return common.slice(0, common.lastIndexOf('/') + 1);
}
