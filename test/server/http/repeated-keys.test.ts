/** Batches and transactions that name a key more than once. */
import { describe, expect, it } from 'vitest';
import type { KvOutcome } from '../../../src/cluster/routing/requests.ts';
import { decodeCommand } from '../../../src/core/kv/command.ts';
import { anyCommand } from '../../../src/core/kv/commands/table.ts';
import { del, get, put, resultsOf, startServer } from './json-requests.ts';
import { onePartition as partition } from './fake-node.ts';

const named = { 'Idempotency-Key': 'once' };
const failing = (type: 'no_leader' | 'unknown' | 'in_progress' | 'disk_full'): KvOutcome => {
  return { type, partition, detail: 'injected' };
};

describe('a batch', () => {
  it('gives each write of a key its own ETag', async () => {
    const { batch } = await startServer();
    const [first, second] = await batch([put('d', 'A'), put('d', 'B')]);
    expect(first?.etag).not.toBe(second?.etag);
    expect(await batch([put('d', 'C', { ifMatch: first?.etag })])).toMatchObject([{ status: 412 }]);
  });

  it('needs only as many log entries as its most written key', async () => {
    const { batch, node } = await startServer();
    await batch(Array.from({ length: 100 }, (_, i) => [del(`k${i}`), put(`k${i}`)]).flat());
    expect(node.seen).toHaveLength(2);
  });

  describe.each(['no_leader', 'unknown', 'in_progress'] as const)('retried after %s', (type) => {
    it.each([0, 1, 2])('at operation %i keeps the order', async (failed) => {
      const { batch, node } = await startServer();
      const ops = [put('o', 'first'), get('o'), put('o', 'last')];
      for (let i = 0; i <= failed; i += 1) node.answerNext((_, store) => (i === failed ? failing(type) : store()));
      const [, read] = await batch(ops, named);
      expect(read?.error?.outcome).not.toBe('unknown');
      expect(await batch(ops, named)).toMatchObject([{ status: 201 }, { value: 'first' }, { status: 200 }]);
      expect(await batch([get('o')])).toMatchObject([{ value: 'last' }]);
    });
  });

  it('retried after a lost response still returns the value it deleted', async () => {
    const { batch } = await startServer();
    await batch([put('job', 'payload')]);
    const first = await batch([get('job'), del('job')], named);
    expect(await batch([get('job'), del('job')], named)).toEqual(first);
  });

  it('retried after a full disk does not bring back a key it deleted', async () => {
    const { batch, node } = await startServer();
    const ops = [put('k'), del('k'), del('other')];
    node.answerNext(() => failing('disk_full'));
    expect(await batch(ops, named)).toMatchObject([{ status: 507 }, { status: 507 }, { status: 404 }]);
    await batch(ops, named);
    expect(await batch([get('k')])).toMatchObject([{ status: 404 }]);
  });

  it('without an idempotency key does not overtake a write that may still be applied', async () => {
    const { batch, node } = await startServer();
    node.answerNext(() => failing('unknown'));
    const results = await batch([put('o', 'first'), get('x'), put('o', 'last'), put('x')]);
    expect(results.map(({ status }) => status)).toEqual([504, 404, 503, 201]);
    expect(results[2]?.error?.outcome).toBe('not_applied');
    expect(results[2]?.error?.detail).toContain('ops[0]');
  });

  it('records few values beyond its read limit, and still applies its writes', async () => {
    const { batch, node } = await startServer({ batchReadBytesMax: 1 });
    await batch([put('k', 'too large')]);
    const ops = [...Array.from({ length: 100 }, () => get('k')), del('k')];
    const statuses = [...Array<number>(100).fill(413), 200];
    expect((await batch(ops, named)).map(({ status }) => status)).toEqual(statuses);
    const growing = node.seen.filter(
      ({ request }) => request.type === 'write' && anyCommand.grows(decodeCommand(request.body).command),
    );
    expect(growing).toHaveLength(1 + 8);
    expect((await batch(ops, named)).map(({ status }) => status)).toEqual(statuses);
  });

  it('reads and deletes on a full disk, and a retry never reads past its own delete', async () => {
    const { batch, node } = await startServer();
    await batch([put('job', 'payload')]);
    const ops = [get('job'), del('job')];
    node.answerNext(() => failing('disk_full'));
    expect(await batch(ops, named)).toMatchObject([{ value: 'payload' }, { status: 200 }]);
    node.answerNext(() => failing('disk_full'));
    expect(await batch(ops, named)).toMatchObject([{ status: 413 }, { status: 200 }]);
    expect(await batch(ops, named)).toMatchObject([{ status: 413 }, { status: 200 }]);
  });

  it.each([
    [{}, [5000, 6000, 6500]],
    [{ 'Flotilla-Timeout-Ms': '5000' }, [5000, 5000, 5000]],
  ])('restarts only the default timeout with each commit (%j)', async (headers, deadlines) => {
    const { batch, node } = await startServer({ requestTimeoutMsMax: 6500 });
    node.nowMs = () => 1000 * node.seen.length;
    await batch([put('k'), put('k'), put('k')], headers);
    expect(node.seen.map(({ options }) => options.deadlineAt)).toEqual(deadlines);
  });

  it('keeps gets out of the log unless it writes their key afterwards', async () => {
    const { batch, node } = await startServer();
    await batch([get('a'), put('b'), get('b')], named);
    expect(node.seen.map(({ request }) => request.type)).toEqual(['read', 'write', 'read']);
  });
});

it('a transaction gives a value that it overwrites an ETag that never matches', async () => {
  const { batch, post } = await startServer();
  const [before] = await batch([put('d')]);
  const then = [get('d'), put('d', 'A'), get('d'), put('d', 'B'), get('d')];
  const etags = async () => resultsOf(await post('/v1/txn', { then }, named)).map(({ etag }) => etag);
  const [, a, , b] = await etags();
  expect(await etags()).toEqual([before?.etag, a, a, b, b]);
  expect(await batch([put('d', 'C', { ifMatch: a })])).toMatchObject([{ status: 412 }]);
  expect(await batch([put('d', 'C', { ifMatch: b })])).toMatchObject([{ status: 200 }]);
});
