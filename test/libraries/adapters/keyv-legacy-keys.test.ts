/** When Keyv 6 stops reading the keys of version 0.2, and when it must not. */
import { performance } from 'node:perf_hooks';
import { setImmediate } from 'node:timers/promises';
import type Keyv from 'keyv';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { KeyvFlotilla } from '../../../src/libraries/adapters/keyv.ts';
import { intercepted } from '../../client/support/intercepted.ts';
import { failure, SimulatedStore } from './simulated-store.ts';
import { loadKeyv } from './versions.ts';

let simulated: SimulatedStore;
let nowMs: number;
beforeEach(() => {
  simulated = new SimulatedStore();
  nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  return () => clock.mockRestore();
});

const newKeyv = (options: object = { namespace: 'n' }, store = simulated.client) =>
  new (loadKeyv('keyv-6'))(new KeyvFlotilla(store), options);
const storeLegacy = (key: string) => simulated.client.set(`keyv//${key}`, '{"value":"legacy"}');

/** Makes a call after each wait, and lets the scan that it may start finish. */
async function callAfter(keyv: Keyv, ...waitsMs: number[]): Promise<void> {
  for (const waitMs of waitsMs) {
    nowMs += waitMs;
    await keyv.get('other');
    await setImmediate();
  }
}

/** The number of requests of a set, a get and a delete. */
async function costsOf(keyv: Keyv): Promise<number[]> {
  const costs: number[] = [];
  for (const call of [() => keyv.set('k', 1), () => keyv.get('k'), () => keyv.delete('k')]) {
    let requests = 0;
    simulated.before = () => (requests += 1);
    expect(await call()).toBeTruthy();
    costs.push(requests);
  }
  return costs;
}

describe('a call costs one request, as with Keyv 5,', () => {
  it.each([{}, { namespace: 'n' }])('once a check that only reads has found no legacy key for %j', async (options) => {
    const keyv = newKeyv(options);
    const methods: string[] = [];
    simulated.before = (method) => methods.push(method);
    await callAfter(keyv, 0, 0, 30_000, 30_000);
    expect(methods.filter((method) => method !== 'get')).toEqual(['scan', 'scan']);
    expect(await costsOf(keyv)).toEqual([1, 1, 1]);
    expect(await costsOf(new (loadKeyv('keyv'))(new KeyvFlotilla(simulated.client)))).toEqual([1, 1, 1]);
  });

  it('beside the keys of a Keyv 5 without a namespace, which stay where they are', async () => {
    const five = new (loadKeyv('keyv'))(new KeyvFlotilla(simulated.client), { namespace: '' });
    await five.set('k', 'five');
    const keyv = newKeyv();
    await callAfter(keyv, 0, 30_000);
    await callAfter(newKeyv({}), 0, 30_000);
    expect(await costsOf(keyv)).toEqual([1, 1, 1]);
    expect([await five.get('k'), simulated.keys()]).toEqual(['five', ['keyv//k']]);
  });

  it('after an outage has interrupted the check, without delaying or failing a call', async () => {
    const keyv = newKeyv();
    let fail: (error: Error) => void = () => undefined;
    simulated.before = (method) => method === 'scan' && new Promise((_, reject) => (fail = reject));
    await callAfter(keyv, 0, 30_000);
    fail(failure('unreachable'));
    await setImmediate();
    simulated.before = () => undefined;
    await callAfter(keyv, 30_000);
    expect(await costsOf(keyv)).toEqual([2, 2, 2]);
    await callAfter(keyv, 30_000);
    expect(await costsOf(keyv)).toEqual([1, 1, 1]);
  });

  it('as soon as the token has been refused a legacy key', async () => {
    const getMany = (send: () => unknown, [key]: string[]) =>
      key!.startsWith('keyv//') ? simulated.client.get(key!).then(() => Promise.reject(failure('forbidden'))) : send();
    const keyv = newKeyv(undefined, intercepted(simulated.client, { getMany }));
    await callAfter(keyv, 0);
    expect(await costsOf(keyv)).toEqual([1, 1, 1]);
  });
});

describe('a legacy key stays in use', () => {
  it.each([
    ['n::old', { namespace: 'n' }],
    ['old', {}],
  ])('if the check finds %s, which it does not repeat', async (key, options) => {
    await storeLegacy(key);
    const keyv = newKeyv(options);
    await callAfter(keyv, 0);
    const methods: string[] = [];
    simulated.before = (method) => methods.push(method);
    await callAfter(keyv, 30_000, 30_000);
    expect([await keyv.get('old'), methods.includes('scan')]).toEqual(['legacy', false]);
  });

  it('if a set in flight restores it after the first scan', async () => {
    const keyv = newKeyv();
    await callAfter(keyv, 0, 15_000);
    await storeLegacy('n::old');
    await callAfter(keyv, 15_000, 30_000);
    expect([await keyv.delete('old'), await newKeyv().get('old')]).toEqual([true, undefined]);
  });

  it('if its adapter has found none in an earlier namespace', async () => {
    await storeLegacy('n::old');
    const keyv = newKeyv({ namespace: 'fresh' });
    await callAfter(keyv, 0, 30_000);
    keyv.namespace = 'n';
    expect([await keyv.get('old'), (await keyv.iterator!(undefined).next()).value]).toEqual([
      'legacy',
      ['old', 'legacy'],
    ]);
  });

  it('if the token may read it, but not scan its range', async () => {
    await storeLegacy('n::old');
    simulated.before = (method) => method === 'scan' && Promise.reject(failure('forbidden'));
    const keyv = newKeyv();
    await callAfter(keyv, 0, 30_000, 30_000);
    expect(await keyv.get('old')).toBe('legacy');
  });

  it.each(['txn', 'delete'])(
    'if its delete stops at the %s, and the value that it hides stays hidden',
    async (step) => {
      await newKeyv().set('old', 'hidden');
      await storeLegacy('n::old');
      simulated.before = (method) => method === step && Promise.reject(failure('closed'));
      await expect(newKeyv().delete('old')).rejects.toMatchObject({ code: 'closed' });
      expect(await newKeyv().get('old')).toBe('legacy');
    },
  );
});
