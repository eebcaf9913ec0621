import { expect, test } from 'vitest';
import { isTooOld } from '../../../src/network/transport/oldest-peer.ts';

test('versions are compared by their numbers', () => {
  const versions = ['0.1.0', '0.7.12', '0.8.0', '0.9.0', '0.10.0', '1.0.0'];
  expect(versions.filter(isTooOld)).toEqual(['0.1.0', '0.7.12', '0.8.0']);
});
