/** A load balancer that sends each request to the next node, and can lose the responses of shared writes. */
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { onTestFinished } from 'vitest';

export interface Balancer {
  readonly url: string;
  /** The statuses of the nodes' responses to requests with `idempotencyKeys`. */
  readonly shared: number[];
  /** Asked for each such response, once the node has run all of the request. */
  loses: () => boolean;
}

/** It stops when the test ends. */
export async function startBalancer(nodeUrls: () => readonly string[]): Promise<Balancer> {
  let turn = 0;
  const server = createServer((incoming, response) => {
    const { url: path, method, headers } = incoming;
    const urls = nodeUrls();
    let body = '';
    incoming.on('data', (chunk: Buffer) => (body += chunk.toString('latin1')));
    const outgoing = request(urls[turn++ % urls.length]!, { method, headers, path, agent: false }, (answer) => {
      const forward = (chunks: Buffer[]) => {
        const isShared = body.includes('"idempotencyKeys"');
        if (isShared) balancer.shared.push(answer.statusCode!);
        if (isShared && balancer.loses()) response.destroy();
        else response.writeHead(answer.statusCode!, answer.headers).end(Buffer.concat(chunks));
      };
      answer.toArray().then(forward, () => response.destroy());
    });
    incoming.pipe(outgoing).on('error', () => response.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const balancer: Balancer = { url, shared: [], loses: () => false };
  return balancer;
}
