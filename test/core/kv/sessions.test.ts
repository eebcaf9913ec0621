import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { sessionName, sessionRequestName } from '../../../src/core/kv/sessions.ts';
import type { Dedup } from '../../../src/core/kv/types.ts';
import { increment, Partition } from './partition.ts';

const session = (issuedAt: number, identity = 'a') => sessionName(issuedAt, Buffer.from(identity));

function request(name: Buffer, sequence: number, position = 0, digest = 1): Dedup {
  return { name: sessionRequestName(name, sequence, position), digest: Buffer.alloc(16, digest) };
}

/** Applies one entry with an increment of its own key for each request, and returns the result types. */
function send(partition: Partition, requests: readonly Dedup[], logTime = 1000): string[] {
  const items = requests.map((dedup) => ({ operation: increment(Buffer.from(dedup.name).toString('hex')), dedup }));
  const { result } = partition.apply({ type: 'batch', items }, { logTime });
  return result.type === 'batch' ? result.results.map(({ type }) => type) : [];
}

function expire(partition: Partition, name: Buffer, at = partition.remembered.get(name.toString('latin1'))?.at ?? 0) {
  partition.apply({ type: 'sweep', expire: [], forget: [{ name, at }] });
}

const counts = (partition: Partition) => [...partition.records.keys()].map((key) => partition.value(key));

test('a retry replays the operations that were applied, and applies the others', () => {
  const partition = new Partition();
  const [first, second] = [request(session(5), 1, 0), request(session(5), 1, 1)];
  send(partition, [first]);
  expect(send(partition, [first, second])).toEqual(['value', 'value']);
  expect(send(partition, [second, first])).toEqual(['value', 'value']);
  expect(counts(partition)).toEqual(['1', '1']);
  expect(send(partition, [request(session(5), 1, 0, 2)])).toEqual(['key_reused']);
});

test('the next request releases the results of the previous one, whose late copy is rejected', () => {
  const partition = new Partition();
  for (let sequence = 1; sequence <= 50; sequence += 1) {
    send(partition, [request(session(5), sequence, 0), request(session(5), sequence, 1)]);
  }
  expect(partition.state.remembered).toBe(1);
  expect([...partition.remembered.values()]).toMatchObject([{ sequence: 50, results: { size: 2 } }]);
  expect(send(partition, [request(session(5), 49)])).toEqual(['session_expired']);
  expect(new Set(counts(partition))).toEqual(new Set(['1']));
});

test('an expired session is never recreated, while newer and live older ones go on', () => {
  const partition = new Partition();
  send(partition, [request(session(4), 1), request(session(5), 1)]);
  expire(partition, session(5));
  expect(partition.state.remembered).toBe(1);
  const requests = [session(5), session(3), session(4), session(6)].map((name) => request(name, 2));
  expect(send(partition, [request(session(5), 1), ...requests])).toEqual([
    ...['session_expired', 'session_expired', 'session_expired'],
    ...['value', 'value'],
  ]);
});

test('a session stays expired when an older one expires after it', () => {
  const partition = new Partition();
  send(partition, [request(session(4), 1), request(session(5), 1)]);
  expire(partition, session(5));
  expire(partition, session(4));
  expect(send(partition, [request(session(5), 1)])).toEqual(['session_expired']);
});

test('all the sessions that one sweep removes stay expired', () => {
  const partition = new Partition();
  const names = [session(4), session(6), session(5)];
  const requests = names.map((name) => request(name, 1));
  send(partition, requests);
  partition.apply({ type: 'sweep', expire: [], forget: names.map((name) => ({ name, at: 121_000 })) });
  expect(send(partition, requests)).toEqual(names.map(() => 'session_expired'));
});

test('a record is dated at least a minute after its last use, so a sweep proposed before that use misses it', () => {
  const partition = new Partition();
  const dates = [1000, 61_000, 61_001].map((logTime, sequence) => {
    send(partition, [request(session(5), sequence)], logTime);
    return [...partition.remembered.values()][0]?.at;
  });
  expect(dates).toEqual([121_000, 121_000, 181_001]);
  expire(partition, session(5), 121_000);
  expect(partition.state.remembered).toBe(1);
});

test('no order of requests, copies and expiries applies a write twice', async () => {
  const name = fc.tuple(fc.nat(2), fc.constantFrom('a', 'b')).map(([time, identity]) => session(time, identity));
  const one = fc.tuple(name, fc.nat(2), fc.nat(1)).map((fields) => request(...fields));
  const steps = fc.array(fc.oneof({ arbitrary: fc.array(one, { maxLength: 4 }), weight: 4 }, name), { maxLength: 40 });
  const property = fc.property(steps, (all) => {
    const partition = new Partition();
    for (const step of all) {
      if (Array.isArray(step)) send(partition, step);
      else expire(partition, step);
      expect(partition.state.remembered).toBe(partition.remembered.size);
    }
    expect(counts(partition).filter((count) => count !== '1')).toEqual([]);
  });
  await fc.assert(property, { numRuns: 300 });
});
