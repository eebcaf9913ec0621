/** An address whose server can be replaced, in front of real HTTP servers of different clusters. */
import { createServer, request, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { startFront, type Front } from '../../server/http/start-front.ts';
import { toClose } from '../watch/watch-stub.ts';

export const ourId = 'a'.repeat(32);
export const otherId = 'b'.repeat(32);

/** A node that advertises no address but its own. */
export async function nodeOf(clusterId: string): Promise<Front> {
  const front = await startFront();
  toClose.push(front);
  front.node.clusterId = () => clusterId;
  const status = await front.node.clusterStatus();
  const nodes = status.nodes.map((node) => ({ ...node, http: front.baseUrl }));
  front.node.clusterStatus = () => Promise.resolve({ ...status, nodes });
  return front;
}

export function relayTo({ baseUrl }: Front): RequestListener {
  return (incoming, outgoing) => {
    const { method, url: path, headers } = incoming;
    const relayed = request(baseUrl, { method, path, headers }, (response) => {
      outgoing.writeHead(response.statusCode!, response.headers).flushHeaders();
      response.pipe(outgoing);
    });
    incoming.pipe(relayed.on('error', () => outgoing.destroy()));
  };
}

export async function addressOf(first: RequestListener) {
  let listener = first;
  const paths: string[] = [];
  const server = createServer((incoming, outgoing) => {
    paths.push(incoming.url!);
    listener(incoming, outgoing);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  toClose.push({ close: () => new Promise((resolve) => server.close(() => resolve()).closeAllConnections()) });
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** Requested since the last replacement. */
    paths,
    /** A load balancer keeps its client connections when its backend changes. */
    replace(next: RequestListener, { keepConnections = false } = {}): void {
      listener = next;
      paths.length = 0;
      if (!keepConnections) server.closeAllConnections();
    },
  };
}

/** How many requests got past the HTTP layer. */
export function served({ node }: Front): number {
  return [node.seen, node.seenChanges, node.seenTransfers, node.seenOperations, node.watches].flat().length;
}
