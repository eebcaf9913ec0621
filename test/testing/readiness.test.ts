/** Waiting for a cluster whose node has just resumed. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { HttpClient } from '../../src/testing/http.ts';
import { everyPartitionReads } from '../../src/testing/readiness.ts';

test('the wait outlasts connections that the node closes', async () => {
  let requests = 0;
  const server = createServer((request, response) => {
    requests += 1;
    if (requests <= 2) request.socket.destroy();
    else response.setHeader('Flotilla-Partition', '1').end('{"partitions":1}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = new HttpClient({});
  onTestFinished(() => {
    client.close();
    server.close();
  });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  expect([...(await everyPartitionReads({ client, url, timeoutMs: 60_000 })).keys()]).toEqual([1]);
});
