import { setImmediate as turn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { HostNames } from '../../src/base/host-names.ts';
import { FakeDns } from '../network/sockets/fake-dns.ts';

function setUp() {
  const dns = new FakeDns();
  const clock = { nowMs: 0 };
  return { dns, clock, names: new HostNames(dns.lookUp, () => clock.nowMs) };
}

it('runs one lookup per name, and starts another if that never ends', () => {
  const { dns, clock, names } = setUp();
  for (; clock.nowMs < 10_000; clock.nowMs += 100) names.refresh('a.test');
  expect(dns.lookups).toEqual(['a.test']);
  names.refresh('a.test');
  expect(dns.lookups).toHaveLength(2);
});

it.each(['EAI_AGAIN', 'ENOTFOUND', undefined] as const)('keeps the last address after %s', async (record) => {
  const { dns, clock, names } = setUp();
  dns.set('a.test', ['127.0.0.2']);
  await names.resolve('a.test', 1);
  dns.set('a.test', record);
  clock.nowMs += 1000;
  expect(await names.resolve('a.test', 1)).toBe('127.0.0.2');
  expect(names.explain('a.test', 'refused')).toMatch(/^refused at the last known address; DNS lookup of a\.test/);
  dns.set('a.test', ['127.0.0.3']);
  clock.nowMs += 1000;
  expect(await names.resolve('a.test', 1)).toBe('127.0.0.3');
  expect(names.problem('a.test')).toBeUndefined();
});

it("does not replace a newer result with an abandoned lookup's", async () => {
  const answers: ((addresses: string[]) => void)[] = [];
  let nowMs = 0;
  const names = new HostNames(
    () => new Promise((resolve) => answers.push(resolve)),
    () => nowMs,
  );
  names.refresh('a.test');
  nowMs += 10_000;
  names.refresh('a.test');
  answers[1]?.(['127.0.0.3']);
  answers[0]?.(['127.0.0.2']);
  await turn();
  expect(await names.resolve('a.test', 1)).toBe('127.0.0.3');
});

it('does not wait for a name that does not exist', async () => {
  const { dns, names } = setUp();
  dns.set('a.test', 'ENOTFOUND');
  await expect(names.resolve('a.test', 1000)).rejects.toThrow('DNS lookup of a.test failed: no such host');
});
