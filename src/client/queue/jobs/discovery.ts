/** Finds the queues of a store by the shape of their keys. There is no register, which older versions would not keep. */
import { folders } from './layout.ts';
import type { QueueStore } from './port.ts';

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
}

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
  const { prefix = '', everywhere = false } = search;
  const queues = new Map<string, FoundQueue>();
  const skipped: string[] = [];
  for (let position: { after?: string } = {}; ;) {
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
