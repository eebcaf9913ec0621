/** The abort of a large restore outlasts its default timeout. */
import { expect, test } from 'vitest';
import { abortWhileProgressing } from '../../../src/client/admin/restore.ts';

/** Every call but the fourth fails. With a `timeoutMs` of 0, each has used up its time. */
function abortWith(keys: number[], timeoutMs = 0): Promise<boolean> {
  let calls = 0;
  const abort = (): Promise<boolean> => (++calls < 4 ? Promise.reject(new Error('failed')) : Promise.resolve(false));
  return abortWhileProgressing(abort, { timeoutMs, countKeys: () => Promise.resolve(keys.shift() ?? 0) });
}

test('it is repeated while keys are being deleted', async () => {
  expect(await abortWith([30, 20, 10])).toBe(true);
});

test('it fails once no key was deleted, or for another reason than time', async () => {
  await expect(abortWith([30, 30, 10])).rejects.toThrow('failed');
  await expect(abortWith([30, 20, 10], 3_600_000)).rejects.toThrow('failed');
});
