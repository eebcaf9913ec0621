/** Finds a node of the local development cluster when no server is given. */
import { createConnection } from 'node:net';
import { connect, FlotillaError } from '../../client/connect.ts';
import { clientLimits } from '../../client/limits.ts';

/** `flotilla dev` runs at most this many nodes, on consecutive ports. */
const devNodesMax = 7;

/** The addresses of the development nodes that follow the one at `first` (host:port). */
export function otherDevServers(first: string): string[] {
  const { hostname, port } = new URL(`http://${first}`);
  return Array.from({ length: devNodesMax - 1 }, (_, at) => `${hostname}:${Number(port) + at + 1}`);
}

/**
 * Returns `first`, unless it is down or frozen and one of `others` lists it as a member. The membership check keeps a
 * command away from an unrelated store on a neighbouring port.
 */
export async function chooseServer(first: string, others: readonly string[], timeoutMs: number): Promise<string> {
  const address = new URL(`http://${first}`);
  if (await responds(address)) return first;
  for (const other of others) {
    if (await listsMember(other, address, timeoutMs)) return other;
  }
  return first;
}

/** Any reaction counts, because the server may expect TLS. */
function responds({ host, hostname, port }: URL): Promise<boolean> {
  const socket = createConnection({ host: hostname, port: Number(port) });
  socket.write(`GET /livez HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\n\r\n`);
  return new Promise<boolean>((resolve) => {
    socket.on('error', () => resolve(false));
    // Pending input is read first: this process may be the one that was slow.
    setTimeout(() => setImmediate(resolve, false), clientLimits.headStartMs).unref();
    for (const event of ['data', 'end']) socket.on(event, () => resolve(true));
  }).finally(() => socket.destroy());
}

async function listsMember(server: string, { origin }: URL, timeoutMs: number): Promise<boolean> {
  await using store = connect(server, { timeoutMs, failFast: true });
  try {
    const { nodes } = await store.status();
    return nodes.some(({ http }) => http.replace('//localhost:', '//127.0.0.1:') === origin);
  } catch (error) {
    if (error instanceof FlotillaError) return false;
    throw error;
  }
}
