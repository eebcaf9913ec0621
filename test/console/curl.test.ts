/** A copied curl command, run by a real shell, sends exactly the request that it was written for. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { curlCommand } from '../../src/console/keys/curl.ts';
import { skipWithout } from '../system.ts';

const server = createServer((request, response) => {
  void buffer(request).then((body) => {
    const { 'content-type': type, authorization } = request.headers;
    response.end(JSON.stringify({ type, authorization, body: body.toString('base64') }));
  });
});
beforeAll(() => once(server.listen(0, '127.0.0.1'), 'listening'));
afterAll(() => void server.close());

async function expectSent(shell: string, type: string, body: Buffer): Promise<void> {
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1/kv/a?ttl=1s`;
  const command = curlCommand({ url, method: 'PUT', headers: { 'Content-Type': type }, body, needsToken: true });
  expect(command).not.toMatch(/(?!\n)[\p{Cc}\p{Cf}]/u);
  const output = await new Promise<string>((resolve) => {
    const env = { PATH: process.env['PATH'], FLOTILLA_TOKEN: 'from-the-environment' };
    execFile(shell, { env }, (_error, stdout, stderr) => resolve(stdout + stderr)).stdin?.end(command);
  });
  expect(output).toBe(
    JSON.stringify({ type, authorization: 'Bearer from-the-environment', body: body.toString('base64') }),
  );
}

const syntax = ["'", '"', '\\', '$HOME', '$(echo x)', '`echo x`', '!', '@', '-', ';', '%s', '*', 'é'];
const textOf = (parts: string[]) => fc.array(fc.constantFrom(...parts), { maxLength: 8 }).map((all) => all.join(''));

it.each(['sh', 'bash'])('passes shell syntax in a value or a content type through %s as text', async (shell) => {
  skipWithout('a POSIX shell', 'bash', 'curl');
  const property = fc.property(textOf(syntax), textOf([...syntax, '\n', '\r', '\t', '\0', '\x1b']), (type, text) =>
    expectSent(shell, `a/${type}`, Buffer.from(text)),
  );
  await fc.assert(property, {
    numRuns: 25,
    examples: [
      ['', '@missing-file'],
      ['', ''],
    ],
  });
});

it('sends binary values, and values too long for an argument', async () => {
  skipWithout('a POSIX shell', 'curl');
  await expectSent('sh', 'image/png', Buffer.of(0, 0xff, 10));
  await expectSent('sh', 'text/plain', Buffer.alloc(200_000, 'x'));
});
