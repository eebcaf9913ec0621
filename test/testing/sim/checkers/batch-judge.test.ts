import { expect, test } from 'vitest';
import { BatchJudge } from '../../../../src/testing/sim/checkers/batch-judge.ts';

const version = (revision: number) => ({ revision, incarnation: 1, expiresAt: 0 });
const wrote = (revision: number) => ({ type: 'put', created: false, ...version(revision) }) as const;
const read = (revision: number) =>
  ({ type: 'value', record: { value: Buffer.alloc(0), contentType: '', ...version(revision) } }) as const;

function judging(...responses: Parameters<BatchJudge['add']>[0][]): () => void {
  const judge = new BatchJudge((['put', 'get', 'put', 'get'] as const).map((op) => ({ op, key: 'k', input: null })));
  return () => responses.forEach((response) => judge.add(response));
}

test('accepts a retry that continues in order and reads the last get again', () => {
  expect(judging([wrote(1), undefined, undefined, read(1)], [wrote(1), read(1), wrote(2), read(3)])).not.toThrow();
});

test('finds a shared revision, reordered operations and a changed result', () => {
  expect(judging([wrote(1), undefined, wrote(1)])).toThrow('less than 2');
  expect(judging([undefined, undefined, wrote(1)], [wrote(2)])).toThrow('less than 3');
  expect(judging([wrote(2), read(1)])).toThrow('less than 2');
  expect(judging([wrote(1), read(1), wrote(2)], [wrote(1), read(2)])).toThrow('on retry');
});
