/**
 * Free TCP ports for the nodes of a test cluster.
 *
 * A stopped node's port looks free, so a test in another process could take it before the node restarts. Each port is
 * therefore reserved by binding the UDP port with the same number. That does not hinder a TCP listener, and the system
 * releases it when the process ends.
 */
import { createSocket, type Socket } from 'node:dgram';
import { readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';

const lowestPort = 15_000;
const attemptsMax = 50;
/** Each reservation takes a file descriptor, so a process keeps only its latest ones. */
const reservationsMax = 256;
const reservations: Socket[] = [];

/**
 * Reserves `count` different ports on 127.0.0.1. They lie below the range for outgoing connections, one of which could
 * otherwise take a stopped node's port. An unrelated program may still take one first. Throws if none is found.
 */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) ports.push(await freePortBlock([0]));
  return ports;
}

/** Like `freePorts`. Returns a base port, and reserves the ports at `offsets` from it. */
export async function freePortBlock(offsets: readonly number[]): Promise<number> {
  const end = firstOutgoingPort() - Math.max(...offsets);
  for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
    const base = lowestPort + Math.floor(Math.random() * (end - lowestPort));
    if (!(await Promise.all(offsets.map((offset) => reserve(base + offset)))).includes(false)) return base;
  }
  throw new Error(`no free port found between ${lowestPort} and ${end} in ${attemptsMax} attempts`);
}

/** Whether `port` on 127.0.0.1 is free at this moment. */
export async function isPortFree(port: number): Promise<boolean> {
  const server = await listen(port);
  if (server === undefined) return false;
  await closed(server);
  return true;
}

async function reserve(port: number): Promise<boolean> {
  const socket = createSocket('udp4').unref();
  const isBound = await new Promise<boolean>((resolve) => {
    socket.on('error', () => resolve(false));
    socket.bind({ port, address: '127.0.0.1', exclusive: true }, () => resolve(true));
  });
  if (!isBound || !(await isPortFree(port))) {
    socket.close();
    return false;
  }
  if (reservations.push(socket) > reservationsMax) reservations.shift()?.close();
  return true;
}

function firstOutgoingPort(): number {
  const linuxDefault = 32_768;
  try {
    const first = Number(readFileSync('/proc/sys/net/ipv4/ip_local_port_range', 'utf8').split(/\s+/)[0]);
    return first > lowestPort + 1000 ? first : linuxDefault;
  } catch {
    return linuxDefault; // On other systems the range starts no lower.
  }
}

/** Undefined when the port is taken. */
function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EADDRINUSE' || error.code === 'EACCES') resolve(undefined);
      else reject(error);
    });
    server.listen({ port, host: '127.0.0.1', exclusive: true }, () => resolve(server));
  });
}

function closed(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()));
}
