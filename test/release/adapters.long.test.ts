/** An application of the newest release and one of today share the keys of the adapters, as during a deployment. */
import { expect, onTestFinished, test } from 'vitest';
import type * as Adapter from '../../src/libraries/adapters/keyv.ts';
import { loadKeyv } from '../libraries/adapters/versions.ts';
import { checkThroughAdapters, writeThroughAdapters } from './support/adapters.js';
import { load, workingTree } from './support/builds.js';
import { startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();

// Each writer uses a node of the other version, which then also serves its own version's reader.
test.each([
  ['released', 'current', release, workingTree],
  ['current', 'released', workingTree, release],
])('the %s adapters read what the %s ones write', async (_readerName, _writerName, reader, writer) => {
  const { urls } = await startReleased(reader, 3, { nodes: 1 });
  await writeThroughAdapters(writer, urls[0]);
  await checkThroughAdapters(reader, urls[0]);
  await checkThroughAdapters(writer, urls[0]);
});

test('Keyv 6 shares keys with "::" between both adapters', async () => {
  const { urls } = await startReleased(release, 3, { nodes: 1 });
  async function keyvOf(build: string, options: object) {
    const { KeyvFlotilla } = (await load(build, 'libraries/adapters/keyv.js')) as typeof Adapter;
    const keyv = new (loadKeyv('keyv-6'))(new KeyvFlotilla(urls, { timeoutMs: 60_000 }), options);
    onTestFinished(() => keyv.disconnect());
    return keyv;
  }
  for (const options of [{}, { namespace: 'a' }, { namespace: 'a:' }, { namespace: 'a::b' }]) {
    const both = [await keyvOf(release, options), await keyvOf(workingTree, options)] as const;
    for (const [one, other] of [both, [both[1], both[0]] as const]) {
      await one.set('fe80::1', 'first');
      expect(await other.get('fe80::1')).toBe('first');
      await other.set('fe80::1', 'second');
      expect(await Array.fromAsync(one.iterator!(undefined))).toEqual([['fe80::1', 'second']]);
      await other.clear();
      expect(await one.has('fe80::1')).toBe(false);
    }
  }
});
