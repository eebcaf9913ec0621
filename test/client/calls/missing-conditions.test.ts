/** A condition that is undefined by accident, as in `ifMatch: entry?.etag`, makes a write unconditional. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { checkOperation, optionCheckers, partCheckers } from '../../../src/client/arguments/arguments.ts';

function warningsOf(check: () => void): unknown[][] {
  const emitWarning = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  onTestFinished(() => emitWarning.mockRestore());
  check();
  check();
  return emitWarning.mock.calls;
}

const key = 'key';

it.each([
  ['set, ifMatch', () => optionCheckers.set.check({ ifMatch: undefined })],
  ['setJson, ifMatch', () => optionCheckers.setJson.check({ ifMatch: undefined })],
  ['delete, ifMatch', () => optionCheckers.delete.check({ ifMatch: undefined })],
  ['increment, ifMatch', () => optionCheckers.increment.check({ ifMatch: undefined })],
  ['touch, ifMatch', () => optionCheckers.touch.check({ ifMatch: undefined })],
  ['"delete", ifMatch', () => checkOperation('batch', { op: 'delete', key, ifMatch: undefined })],
  ['transaction, compare', () => partCheckers.transaction.check({ compare: undefined, then: [] })],
  ['comparison, etag', () => partCheckers.comparison.check({ key, exists: true, etag: undefined })],
  ['comparison, revision', () => partCheckers.comparison.check({ key, exists: true, revision: undefined })],
  ['comparison, value', () => partCheckers.comparison.check({ key, exists: true, value: undefined })],
])('in %s is accepted with one warning', (where, check) => {
  expect(warningsOf(check)).toEqual([
    [expect.stringContaining(`${where} is undefined`), { type: 'FlotillaWarning', code: 'FLOTILLA_UNDEFINED_OPTION' }],
  ]);
});

it('does not warn of other undefined options, or if another condition guards the write', () => {
  const check = (): void => {
    optionCheckers.set.check({ ttl: undefined, lease: undefined, ifNoneMatch: undefined, signal: undefined });
    checkOperation('batch', { op: 'put', key, value: '', ifMatch: undefined, ifNoneMatch: '*' });
    partCheckers.comparison.check({ key, exists: false, etag: undefined });
  };
  expect(warningsOf(check)).toEqual([]);
});
