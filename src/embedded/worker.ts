/**
 * The program of the node's thread. Whatever happens here ends only this thread: `process.exit` does, and so does an
 * uncaught error, which `NodeThread` reports as a failure.
 */
import type { Socket } from 'node:net';
import { parentPort, workerData, type MessagePort } from 'node:worker_threads';
import { NotStandalone } from '../server/node/lifecycle/standalone.ts';
import { DataDirectoryError } from '../storage/directory/data-directory.ts';
import { contend } from './contention.ts';
import type { ClaimedDirectory } from './directory.ts';
import { HostSocket } from './host-socket.ts';
import { failureOf, type Failure, type FromNode, type ToNode, type WorkerData } from './messages.ts';
import { keepLevelLoaded } from './native-addon.ts';
import { PortSocket } from './port-socket.ts';

/** The time for the final disk writes. They only shorten the next start: acknowledged writes are in the log. */
const closeTimeoutMs = 10_000;

const parent = parentPort as MessagePort;
const tell = (message: FromNode): void => parent.postMessage(message);
const data = workerData as WorkerData;

let hostSocket: HostSocket | undefined;
process.on('exit', () => {
  hostSocket?.close();
  Atomics.store(data.exited, 0, 1);
  Atomics.notify(data.exited, 0);
});

const waiting: Socket[] = [];
let accept = (socket: Socket): void => void waiting.push(socket);
const stopped = new Promise<undefined>((resolve) => {
  parent.on('message', (message: ToNode) => {
    if (message.type === 'connection') accept(new PortSocket(message.port, { allowHalfOpen: true }) as never);
    else if (message.type === 'stop') resolve(undefined);
    else process.exit();
  });
});

try {
  keepLevelLoaded();
  const claimed = await Promise.race([contend(data), stopped]);
  if (claimed === undefined) tell({ type: 'resigned' });
  else await host(claimed);
} catch (error) {
  tell({ type: 'failed', failure: startFailure(error) });
}
// The end of the thread releases the directory.
process.exit();

async function host(claimed: ClaimedDirectory): Promise<void> {
  if (data.role !== 'temporary') hostSocket = new HostSocket(claimed.path, { isTool: data.role === 'tool' });
  if (data.role === 'shared' && hostSocket?.isListening !== true) {
    throw new Error(`no Unix socket can be created in ${claimed.path}, so it cannot be shared. Use a local disk`);
  }
  tell({ type: 'claimed' });
  // Loaded only now, because most contenders lose.
  const { startEmbeddedNode } = await import('./node.ts');
  const node = await startEmbeddedNode(claimed.path, data);
  const serve = async (): Promise<void> => {
    await node.ready;
    accept = node.accept;
    for (const socket of waiting.splice(0)) accept(socket);
    hostSocket?.serve(accept);
    tell({ type: 'ready' });
    await node.wanted;
    tell({ type: 'resigned' });
  };
  try {
    await Promise.race([serve(), stopped, node.failed.then((error) => Promise.reject(error))]);
    // Other stores then take over at once. A response of a closing node would make them wait before they retry.
    node.disconnect();
  } catch (error) {
    // Before the node closes, so that calls report the cause instead of a lost connection.
    tell({ type: 'failed', failure: failureOf(error) });
  }
  hostSocket?.close();
  setTimeout(() => process.exit(1), closeTimeoutMs);
  await node.close();
  await claimed.release();
}

function startFailure(error: unknown): Failure {
  if (error instanceof NotStandalone) return { code: 'cluster_member', reason: error.message };
  if (!(error instanceof DataDirectoryError && error.code === 'locked')) return failureOf(error);
  const advice = {
    shared:
      'It does not share the directory: it is of an earlier version, or is "flotilla start", which needs connect()',
    tool: 'It does not share the directory: it is of an earlier version, or is "flotilla start", which needs --server',
    other:
      'Pass { shared: true } to use it together, or close that store first. A node of "flotilla start" needs connect()',
  }[data.role === 'shared' || data.role === 'tool' ? data.role : 'other'];
  return { code: 'directory_in_use', reason: `${error.message}. ${advice}` };
}
