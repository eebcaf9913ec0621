/** Hostile traffic: too many connections, slow senders, a hot key and large values. */
import { connect, type Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { HttpClient } from '../../../src/testing/http.ts';
import type { FaultMaker } from './fault.ts';

const connectionsMax = 500;
const slowSenders = 100;
const hotWriters = 64;
const largeBytes = 1 << 20;
const requestMsMax = 5000;

export const trafficFaults = {
  'flood of connections': async (rig, random) => {
    const node = random.pick(rig.nodes);
    let sockets: readonly Socket[] = [];
    return {
      description: `${node.nodeId}, ${connectionsMax} connections`,
      lastsMs: random.magnitude(500, 3000),
      begin: async () => {
        sockets = Array.from({ length: connectionsMax }, () => dial(node.url));
      },
      end: async () => sockets.forEach((socket) => socket.destroy()),
    };
  },
  'slow senders': async (rig, random) => {
    const node = random.pick(rig.nodes);
    let sockets: readonly Socket[] = [];
    let timer: NodeJS.Timeout | undefined;
    return {
      description: `${node.nodeId}, ${slowSenders} connections`,
      lastsMs: random.magnitude(500, 5000),
      begin: async () => {
        const { ca, token } = rig.cluster;
        sockets = Array.from({ length: slowSenders }, () => dial(node.url, ca));
        const authorization = token === undefined ? '' : `Authorization: Bearer ${token}\r\n`;
        const head = `PUT /v1/kv/slow HTTP/1.1\r\nHost: flotilla\r\n${authorization}Content-Length: 100000\r\n\r\n`;
        for (const socket of sockets) socket.write(head);
        timer = setInterval(() => sockets.forEach((socket) => socket.writable && socket.write('x')), 100);
      },
      end: async () => {
        clearInterval(timer);
        sockets.forEach((socket) => socket.destroy());
      },
    };
  },
  'hot key': traffic((url, client, turn) => put(client, `${url}/v1/kv/hot`, `turn ${turn}`), hotWriters),
  'large values': traffic(
    (url, client, turn) => put(client, `${url}/v1/kv/large-${turn % 4}`, Buffer.alloc(largeBytes, turn)),
    4,
  ),
} satisfies Record<string, FaultMaker>;

/** Runs `senders` closed loops of requests, which are not recorded in the history. */
function traffic(send: (url: string, client: HttpClient, turn: number) => Promise<void>, senders: number): FaultMaker {
  return async (rig, random) => {
    const node = random.pick(rig.nodes);
    const client = new HttpClient({ ca: rig.cluster.ca, token: rig.cluster.token });
    let over = false;
    let sending: Promise<unknown> = Promise.resolve();
    return {
      description: `through ${node.nodeId}`,
      lastsMs: random.magnitude(500, 3000),
      begin: async () => {
        let turn = 0;
        const sendUntilOver = async (): Promise<void> => {
          while (!over) await send(node.url, client, (turn += 1)).catch(() => delay(20));
        };
        sending = Promise.all(Array.from({ length: senders }, sendUntilOver));
      },
      end: async () => {
        over = true;
        await sending;
        client.close();
      },
    };
  };
}

async function put(client: HttpClient, url: string, body: string | Buffer): Promise<void> {
  await client.request('PUT', url, { body, timeoutMs: requestMsMax, redirectsMax: 2 });
}

/** Without `ca`, a connection to a secure node never starts its handshake. */
function dial(url: string, ca?: string): Socket {
  const { hostname, port } = new URL(url);
  const address = { host: hostname, port: Number(port) };
  const socket = ca === undefined ? connect(address) : connectTls({ ...address, ca });
  socket.on('error', () => undefined);
  return socket;
}
