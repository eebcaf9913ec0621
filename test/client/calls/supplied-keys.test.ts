/** A write with the application's idempotency key is the same write in a shared request as in one of its own. */
import { expect, onTestFinished, test } from 'vitest';
import { connect, FlotillaError, type SetOptions, type Store } from '../../../src/client/connect.ts';
import { decodeCommand, encodeCommand } from '../../../src/core/kv/command.ts';
import type { BatchItem } from '../../../src/core/kv/commands/batch.ts';
import { idempotencyTable } from '../../../src/storage/system-tables/idempotency.ts';
import { Random } from '../../tools/simulator/random.ts';
import { Partition } from '../../core/kv/partition.ts';
import type { FakeNode } from '../../server/http/fake-node.ts';
import { startFront } from '../../server/http/start-front.ts';

type Write = (store: Store) => Promise<unknown>;

const keys = ['a', 'b', 'c/d', '..', 'a b+%20?', 'é😀', 'zero\0', Buffer.of(0xff, 0)];
const values = ['', 'text', 'é😀\u2028"\\', 'zero\0', '\ufeffmark', Buffer.of(0xff, 0xfe), Buffer.from('bytes')];
const contentTypes = ['text/plain', 'Text/Plain; a="b"', 'application/octet-stream', ' a/b ', '', 'a/é'];
const lifetimes: SetOptions[] = [{ ttl: 60 }, { ttl: 1.0005 }, { ttl: '1h30m' }, { ttl: 'PT1H' }, { keepTtl: true }];
const leases: SetOptions[] = [{ lease: '1-1' }, { lease: '1-999999' }, { lease: 'none' }, { keepLease: true }];
const etags = ['*', '"1-1"', 'W/"1-2"', '"1-3", "1-4"', ' "1-5" ', '"other"', '"€"'];
const mistakes: SetOptions[] = [{ ttl: 'soon' }, { ifMatch: 'unquoted' }, { ifMatch: '' }];

/** Some writes have the idempotency key of another one. */
function randomWrite(random: Random, idempotencyKeys: string[]): Write {
  const maybe = (probability: number, choices: readonly SetOptions[]) =>
    random.chance(probability) ? random.pick(choices) : {};
  const isReused = idempotencyKeys.length > 0 && random.chance(0.1);
  const idempotencyKey = isReused ? random.pick(idempotencyKeys) : `"\\:${random.hex(random.pick([8, 125]))}`;
  idempotencyKeys.push(idempotencyKey);
  const etag = random.pick(etags);
  const common = { idempotencyKey, ...maybe(0.4, [{ ifMatch: etag }, { ifNoneMatch: etag }, { ifMatch: null }]) };
  const options = {
    ...common,
    ...maybe(0.4, [{ contentType: random.pick(contentTypes) }]),
    ...maybe(0.4, lifetimes),
    ...maybe(0.15, leases),
    ...maybe(0.005, mistakes),
  };
  const key = random.pick(keys);
  const value = random.pick(values);
  const write = random.pick<Write>([
    (store) => store.set(key, value, options),
    (store) => store.set(key, value, options),
    (store) => store.setJson(key, { text: value.toString() }, options),
    (store) => store.delete(key, common),
    (store) => store.increment('counter', common),
  ]);
  return random.chance(0.2) ? (store) => write(store.namespace('space/')) : write;
}

function comparable(error: unknown) {
  expect(error).toBeInstanceOf(FlotillaError);
  const { code, message, status, outcome, retryable, idempotencyKey, revision, etag } = error as FlotillaError;
  return { code, message, status, outcome, retryable, idempotencyKey, revision, etag };
}

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');

/** The record that each write leaves in an empty partition, in the form of command in which it has arrived. */
function recordOf(item: BatchItem, isBatched: boolean): string {
  const partition = new Partition();
  if (isBatched) partition.apply({ type: 'batch', items: [item] });
  else partition.apply(item.operation, { dedup: item.dedup! });
  return [...partition.remembered].map(([name, record]) => `${name} ${hex(idempotencyTable.encode(record))}`).join();
}

/** Runs the writes at once. `sent` has each one that reached the log, with its name and digest, and its record. */
async function run(node: FakeNode, store: Store, writes: readonly Write[]) {
  node.seen.length = 0;
  const results = await Promise.all(writes.map((write) => write(store).catch(comparable)));
  const sent = new Set<string>();
  let batched = 0;
  for (const { request } of node.seen) {
    if (request.type !== 'write') continue;
    const { command, dedup } = decodeCommand(request.body);
    const isBatched = command.type === 'batch';
    if (isBatched) batched += command.items.length;
    for (const item of isBatched ? command.items : [{ operation: command, dedup } as BatchItem]) {
      sent.add(`${hex(encodeCommand(item.operation, item.dedup))} ${recordOf(item, isBatched)}`);
    }
  }
  return { results, sent, batched };
}

async function requireTokens(url: string): Promise<{ token: string }> {
  const admin = connect(url, { discovery: false });
  onTestFinished(() => admin.close());
  await admin.auth.putRole('app', { read: [''], write: [''] });
  const { token } = await admin.auth.createToken({ name: 'app', roles: ['app'] });
  const first = await admin.auth.createToken({ name: 'admin', roles: ['admin'] });
  const headers = { Authorization: `Bearer ${first.token}` };
  expect((await fetch(`${url}/v1/auth/enable`, { method: 'POST', headers })).status).toBe(200);
  return { token };
}

test.each([
  { seed: 1, fastPath: true, hasToken: false },
  { seed: 2, fastPath: false, hasToken: false },
  { seed: 3, fastPath: true, hasToken: true },
  { seed: 4, fastPath: false, hasToken: true },
])('both ways give the same commands, records, results and errors: %o', async ({ seed, fastPath, hasToken }) => {
  const front = await startFront({ limits: { fastPath } });
  onTestFinished(() => front.close());
  const options = { discovery: false, timeoutMs: 60_000, ...(hasToken && (await requireTokens(front.baseUrl))) };
  const sharing = connect(front.baseUrl, options);
  const alone = connect(front.baseUrl, { ...options, autoBatch: false });
  for (const store of [sharing, alone]) onTestFinished(() => store.close());

  const random = new Random(seed);
  const idempotencyKeys: string[] = [];
  let batched = 0;
  for (let round = 0; round < 12; round += 1) {
    const distinct = Array.from({ length: 20 }, () => randomWrite(random, idempotencyKeys));
    const writes = random.shuffle([...distinct, ...distinct.slice(0, 3)]);
    const [one, other] = random.shuffle([sharing, alone]) as [Store, Store];
    const first = await run(front.node, one, writes);
    // The retries have other positions and companions.
    const retry = await run(front.node, other, writes.toReversed());
    expect(retry.sent).toEqual(first.sent);
    expect(retry.results.toReversed()).toEqual(first.results);
    batched += first.batched + retry.batched;
  }
  expect(batched).toBeGreaterThan(100);
});
