/** Finds a node of the local development cluster when no server is given. */
import { createConnection } from 'node:net';
import { connect, FlotillaError } from '../../client/connect.ts';

/** `flotilla dev` runs at most this many nodes, on consecutive ports. */
const devNodesMax = 7;

/** The addresses of the development nodes that follow the one at `first` (host:port). */
export function otherDevServers(first: string): string[] {
  const { hostname, port } = new URL(`http://${first}`);
  return Array.from({ length: devNodesMax - 1 }, (_, at) => `${hostname}:${Number(port) + at + 1}`);
}

/**
 * Returns `first`, unless it refuses connections and one of `others` lists it as a member. The membership check keeps
 * a command away from an unrelated store on a neighbouring port.
 */
export async function chooseServer(first: string, others: readonly string[], timeoutMs: number): Promise<string> {
  const address = new URL(`http://${first}`);
  if (!(await refusesConnections(address, timeoutMs))) return first;
  for (const other of others) {
    if (await listsMember(other, address, timeoutMs)) return other;
  }
  return first;
}

function refusesConnections({ hostname, port }: URL, timeoutMs: number): Promise<boolean> {
  const socket = createConnection({ host: hostname, port: Number(port), timeout: timeoutMs });
  return new Promise<boolean>((resolve) => {
    socket.on('error', () => resolve(true));
    for (const event of ['connect', 'timeout']) socket.on(event, () => resolve(false));
  }).finally(() => socket.destroy());
}

async function listsMember(server: string, { origin }: URL, timeoutMs: number): Promise<boolean> {
  const store = connect(server, { timeoutMs, failFast: true });
  try {
    const { nodes } = await store.status();
    return nodes.some(({ http }) => http.replace('//localhost:', '//127.0.0.1:') === origin);
  } catch (error) {
    if (error instanceof FlotillaError) return false;
    throw error;
  } finally {
    await store.close();
  }
}
