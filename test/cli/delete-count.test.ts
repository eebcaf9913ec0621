/** `flotilla del` says when it may have deleted more keys than it has counted. */
import { expect, it, onTestFinished } from 'vitest';
import { ok, refusal, startStub, type Script } from '../client/support/stub-node.ts';
import { runInProcess } from './in-process.ts';

async function del(words: readonly string[], script: Script) {
  const node = await startStub((request, count) =>
    request.method === 'DELETE' ? script(request, count) : refusal('not_found'),
  );
  onTestFinished(() => node.close());
  return runInProcess(['del', ...words, '--server', node.url]);
}

it.each([
  [false, [], 'deleted 12 keys\n'],
  [true, [], 'deleted at least 12 keys\n'],
  [true, ['--json'], '{"prefix":"p/","deleted":12,"atLeast":true,"kept":0}\n'],
])('a prefix whose first step has atLeast %s, with %o', async (atLeast, flags, stdout) => {
  const responses = [ok({ deleted: 5, atLeast, cursor: '1' }), ok({ deleted: 7 })];
  expect(await del(['--prefix', 'p/', '--yes', ...flags], () => responses.shift())).toMatchObject({ code: 0, stdout });
});

it('several keys, of which one has an unknown outcome', async () => {
  const { stdout } = await del(['a', 'b'], ({ url }) =>
    url.pathname.endsWith('/a') ? ok({ revision: 7 }) : refusal('internal_error'),
  );
  expect(stdout).toBe('deleted at least 1 key\n');
});
