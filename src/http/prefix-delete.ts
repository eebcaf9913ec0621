/**
 * Deletes all keys with a prefix, in atomic steps. The whole is not atomic: a key written meanwhile may survive.
 *
 * The default timeout applies to each step, so one request completes a delete of any size. `Flotilla-Timeout-Ms` bounds
 * the whole request. With `cursor`, the request stops early and returns the position of the first unfinished partition.
 */
import type { KvOutcome, KvRequest } from '../cluster/routing/requests.ts';
import { encodeCommand } from '../kv/command.ts';
import { unconditional, type KeyRange } from '../kv/types.ts';
import type { PartitionId } from '../ports/ids.ts';
import type { Exchange } from './server/exchange.ts';
import { failure, type Failure } from './failure.ts';
import type { FrontContext } from './front-context.ts';
import { parseQuery, parseTimeout } from './parse/key-options.ts';
import { outcomeFailure } from './outcome-failure.ts';
import { successor } from '../service/scan/merge.ts';
import { parseBounds } from './parse/scan-query.ts';
import { splitTarget } from './parse/target.ts';

/** Keys deleted by one log entry. Other writes interleave between entries. */
const keysAtOnce = 500;
const partitionsAtOnce = 32;
/** With a cursor, no step starts after this share of the timeout, so the steps in flight finish and are counted. */
const pauseAfterShare = 0.4;

export async function deletePrefix(context: FrontContext, exchange: Exchange): Promise<void> {
  const { node } = context;
  const { limits } = context.config;
  const { headers, url = '' } = exchange.request;
  const timeoutMs = parseTimeout(headers, limits);
  if (typeof timeoutMs !== 'number') return exchange.problem(timeoutMs);
  const refused = checkHeaders(headers);
  if (refused !== undefined) return exchange.problem(refused);
  const query = parseQuery(splitTarget(url).query);
  if (query.type === 'failure') return exchange.problem(query);
  const range = parsePrefix(query.values, limits.keyBytesMax);
  if (range.type === 'failure') return exchange.problem(range);
  const partitions = node.partitions();
  const cursor = parseCursor(query.values.get('cursor'), partitions.length);
  if (typeof cursor === 'object') return exchange.problem(cursor);

  const startedAt = node.nowMs();
  const timesSteps = cursor === undefined && headers['flotilla-timeout-ms'] === undefined;
  const removal: Removal = {
    deleted: 0,
    failures: [],
    execute: (request) => {
      const deadlineAt = (timesSteps ? node.nowMs() : startedAt) + timeoutMs;
      return node.execute(request, { route: 'forward', hops: 0, deadlineAt });
    },
    shouldStop: () => {
      const elapsedMs = node.nowMs() - startedAt;
      if (cursor !== undefined) return elapsedMs >= timeoutMs * pauseAfterShare;
      // A client that has left cannot be told from one that has only half-closed.
      return elapsedMs >= timeoutMs && (removal.failures.length > 0 || !exchange.connection.socket.readable);
    },
  };
  const unfinished = await removeAll(partitions.slice(cursor), range, removal);
  const { deleted, failures } = removal;
  if (unfinished === -1) return exchange.json(200, { deleted });
  // An unknown outcome takes precedence over failures that certainly changed nothing.
  const worst = failures.find(({ code }) => code === 'outcome_unknown') ?? failures[0];
  if (cursor !== undefined && (worst === undefined || deleted > 0)) {
    return exchange.json(200, { deleted, cursor: String(cursor + unfinished) });
  }
  exchange.problem(partly(worst ?? failure('outcome_unknown', 'The request timed out.'), deleted));
}

interface Removal {
  deleted: number;
  readonly failures: Failure[];
  readonly execute: (request: KvRequest) => Promise<KvOutcome>;
  /** Checked after each step, so every request makes progress. */
  readonly shouldStop: () => boolean;
}

type Bounds = Pick<KeyRange, 'from' | 'to'>;

/** Returns the position of the first unfinished partition, or -1. */
async function removeAll(partitions: readonly PartitionId[], range: Bounds, removal: Removal): Promise<number> {
  const finished = new Set<PartitionId>();
  const waiting = partitions.values();
  const work = async (): Promise<void> => {
    for (const partition of waiting) {
      const result = await removeFrom(partition, range, removal);
      if (result === 'finished') finished.add(partition);
      else if (result !== 'stopped') removal.failures.push(result);
      if (removal.shouldStop()) return;
    }
  };
  await Promise.all(Array.from({ length: partitionsAtOnce }, work));
  return partitions.findIndex((partition) => !finished.has(partition));
}

async function removeFrom(
  partition: PartitionId,
  { from, to }: Bounds,
  removal: Removal,
): Promise<Failure | 'finished' | 'stopped'> {
  const { execute } = removal;
  const piece = { to, reverse: false, keysOnly: true, limit: keysAtOnce, bytesMax: 1024 * 1024 } as const;
  for (let next = from; ;) {
    const found = await execute({ type: 'range', partition, range: { ...piece, from: next } });
    if (found.type !== 'values') return outcomeFailure(found, 'read', '');
    const { values, moreAfter }: typeof found.page = found.page;
    const [first] = values;
    if (first !== undefined) {
      const items = values.map(({ key }) => ({
        operation: { type: 'delete' as const, key, conditions: unconditional },
        dedup: undefined,
      }));
      const body = encodeCommand({ type: 'batch', items });
      const done = await execute({ type: 'write', key: first.key, body });
      if (done.type !== 'done' || done.result.type !== 'batch') return outcomeFailure(done, 'write', '');
      removal.deleted += done.result.results.filter(({ type }) => type === 'deleted').length;
    }
    if (moreAfter === undefined) return 'finished';
    if (removal.shouldStop()) return 'stopped';
    next = successor(moreAfter);
  }
}

function parseCursor(text: string | undefined, partitions: number): number | undefined | Failure {
  if (text === undefined) return undefined;
  if (/^\d{1,9}$/.test(text) && Number(text) < partitions) return Number(text);
  return failure('invalid_request', 'Invalid cursor. Pass 0 to start, then the cursor of the previous response.');
}

/** An idempotency key would promise that a repeat does nothing, and a repeat removes what has come since. */
function checkHeaders(headers: Exchange['request']['headers']): Failure | undefined {
  for (const name of ['idempotency-key', 'if-match', 'if-none-match']) {
    if (headers[name] === undefined) continue;
    return failure('invalid_request', `A prefix delete does not support the ${name} header.`);
  }
  return undefined;
}

function parsePrefix(values: ReadonlyMap<string, string>, keyBytesMax: number): ReturnType<typeof parseBounds> {
  const known = ['prefix', 'prefixBase64', 'confirm', 'confirmBase64', 'cursor', 'route'];
  const unknown = [...values.keys()].find((name) => !known.includes(name));
  if (unknown !== undefined) {
    const detail = `Unknown query parameter ${JSON.stringify(unknown)}. A prefix delete accepts prefix, confirm and cursor.`;
    return failure('invalid_request', detail);
  }
  const name = values.has('prefixBase64') ? 'prefixBase64' : 'prefix';
  const confirmed = values.get(name.replace('prefix', 'confirm'));
  const prefix = values.get(name);
  if (prefix === undefined || prefix === '') {
    return failure('invalid_request', 'A prefix delete requires a non-empty ?prefix=.');
  }
  if (confirmed !== prefix) {
    const repeat = `${name.replace('prefix', 'confirm')}=${encodeURIComponent(prefix)}`;
    return failure('invalid_request', `This would delete all keys with the prefix. Add ${repeat} to confirm.`);
  }
  return parseBounds(values, keyBytesMax);
}

/** Once a key was deleted, the outcome cannot be `not_applied`. The client parses "N keys were removed". */
function partly(worst: Failure, deleted: number): Failure {
  const { code, detail, headers } = worst;
  if (deleted === 0 || code === 'outcome_unknown') {
    return failure(code, `${detail} ${deleted} keys were removed; send it again to remove the rest.`, {
      ...(headers === undefined ? {} : { headers }),
    });
  }
  return failure(
    'outcome_unknown',
    `${deleted} keys were removed before a partition failed: ${detail} Send it again to remove the rest.`,
  );
}
