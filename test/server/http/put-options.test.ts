/** What every row of the table of put options must provide, including a row that is added later. */
import { expect, test } from 'vitest';
import { putOptions } from '../../../src/api/put-options.ts';
import { decodeCommand } from '../../../src/core/kv/command.ts';
import { put, startServer } from './json-requests.ts';

test.each(putOptions)('$name reaches the log', async ({ name, parameter, schema }) => {
  const { post, request, node } = await startServer();
  const value = schema.type === 'boolean' ? true : '1-1';
  await request({ method: 'PUT', path: `/v1/kv/k?${parameter}=${value}`, body: 'x' });
  await post('/v1/batch', { ops: [put('k', 'x', { [name]: value })] });
  await post('/v1/txn', { then: [put('k', 'x', { [name]: value })] });
  const commands = node.seen.flatMap((seen) => (seen.request.type === 'write' ? decodeCommand(seen.request.body) : []));
  const operation = { type: 'put', [name]: expect.anything() as unknown };
  expect(commands).toMatchObject([
    { command: operation },
    { command: { items: [{ operation }] } },
    { command: { then: [operation] } },
  ]);
});
