/** What every row of the table of put options must provide, including a row that is added later. */
import { test } from 'vitest';
import { putOptions } from '../../../src/api/put-options.ts';
import { baseLevel } from '../../../src/base/feature-levels.ts';
import { expectProblem } from './expect-response.ts';
import { put, startServer } from './json-requests.ts';

test.each(putOptions)('$name reaches the service, and needs a feature level', async ({ name, parameter, schema }) => {
  const { post, request, node } = await startServer();
  node.activeLevel = () => baseLevel;
  const value = schema.type === 'boolean' ? true : '1-1';
  for (const answer of [
    await request({ method: 'PUT', path: `/v1/kv/k?${parameter}=${value}`, body: 'x' }),
    await post('/v1/batch', { ops: [put('k', 'x', { [name]: value })] }),
    await post('/v1/txn', { then: [put('k', 'x', { [name]: value })] }),
  ]) {
    expectProblem(answer, 'feature_not_enabled');
  }
});
