import { expect, test } from 'vitest';
import { BatchChecker } from '../../tools/simulator/checkers/batch-checker.ts';

const version = (revision: number) => ({ revision, generation: 1, expiresAt: 0 });
const wrote = (revision: number) => ({ type: 'put', created: false, ...version(revision) }) as const;
const read = (revision: number) =>
  ({ type: 'value', record: { value: Buffer.alloc(0), contentType: '', ...version(revision) } }) as const;

function checking(...responses: Parameters<BatchChecker['add']>[0][]): () => void {
  const checker = new BatchChecker(
    (['put', 'get', 'put', 'get'] as const).map((op) => ({ op, key: 'k', input: null })),
  );
  return () => responses.forEach((response) => checker.add(response));
}

test('accepts a retry that continues in order and reads the last get again', () => {
  expect(checking([wrote(1), undefined, undefined, read(1)], [wrote(1), read(1), wrote(2), read(3)])).not.toThrow();
});

test('finds a shared revision, reordered operations and a changed result', () => {
  expect(checking([wrote(1), undefined, wrote(1)])).toThrow('less than 2');
  expect(checking([undefined, undefined, wrote(1)], [wrote(2)])).toThrow('less than 3');
  expect(checking([wrote(2), read(1)])).toThrow('less than 2');
  expect(checking([wrote(1), read(1), wrote(2)], [wrote(1), read(2)])).toThrow('on retry');
});
