/** The columns of `flotilla queue jobs`. */
import { expect, it } from 'vitest';
import { jobListLines } from '../../src/cli/queue/lines.ts';

it('adds the key as the last column, and only if a listed job has one', () => {
  const job = { id: 'a', state: 'dead', attempts: 1, data: '1', error: 'no' } as const;
  expect(jobListLines([job])[0]).toBe('ID  STATE  ATTEMPTS  TIME  DATA  ERROR');
  expect(jobListLines([job, { ...job, key: 'k' }])).toEqual([
    'ID  STATE  ATTEMPTS  TIME  DATA  ERROR  KEY',
    'a   dead   1         -     1     no     -',
    'a   dead   1         -     1     no     k',
  ]);
});
