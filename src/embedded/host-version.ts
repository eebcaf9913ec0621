/** Keeps a store from using a host of a version before 0.8, whose responses the client does not understand. */
import { dialUnix } from '../network/sockets/unix.ts';
import type { Failure } from './messages.ts';
import { runPath, type Host } from './rendezvous.ts';

const minorVersionMin = 8;
const timeoutMs = 5000;

/** Undefined if the host is supported, or does not tell its version, as when it is frozen. Never rejects. */
export async function refusalOfHost(directory: string, host: Host): Promise<Failure | undefined> {
  if (host.isSupported === true) return undefined;
  const minor = await askMinorVersion(runPath(directory, host.socket)).catch(() => undefined);
  if (minor === undefined || minor >= minorVersionMin) return undefined;
  const reason =
    `data directory ${directory} is in use by process ${host.pid}, which runs version 0.${minor}. Only version 0.8 ` +
    'and later can share it with this one, so stop or upgrade that process first';
  return { code: 'directory_in_use', reason };
}

/** Only the statistics name the version. A host that requires tokens does not show them. */
function askMinorVersion(path: string): Promise<number | undefined> {
  return new Promise((resolve) => {
    const socket = dialUnix(path);
    const end = (): void => void socket.destroy();
    let text = '';
    socket.on('data', (bytes: Buffer) => {
      text += bytes.toString('latin1');
      const minor = /"version":"0\.(\d+)\./.exec(text)?.[1];
      if (minor === undefined) return;
      resolve(Number(minor));
      end();
    });
    socket.setTimeout(timeoutMs, end).on('error', end).on('end', end);
    socket.on('close', () => resolve(undefined));
    socket.write('GET /v1/cluster/stats HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n');
  });
}
