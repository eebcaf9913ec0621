/**
 * The program of the node's thread, which `launcher.ts` runs. Whatever happens here ends only this thread:
 * `process.exit` does, and so does an uncaught error, which `NodeThread` reports as a failure.
 */
import { parentPort, workerData, type MessagePort } from 'node:worker_threads';
import { limitBufferPool } from '../base/buffer-pool.ts';
import { errorMessage } from '../base/errors.ts';
import { NotStandalone } from '../server/node/lifecycle/standalone.ts';
import { DirectoryQuarantined } from '../server/node/quarantine/quarantined-directory.ts';
import { DataDirectoryError } from '../storage/directory/data-directory.ts';
import { contend } from './contention.ts';
import { giveStoreToOwner, type ClaimedDirectory } from './directory.ts';
import { awaitHandover } from './handover.ts';
import { HostSocket } from './host-socket.ts';
import { failureOf, type Failure, type FromNode, type ToNode, type WorkerData } from './messages.ts';
import { keepLevelLoaded } from './native-addon.ts';
import type { EmbeddedNode } from './node.ts';
import { checkStore } from './pinned-store.ts';
import { PortSocket } from './port-socket.ts';
import { serveWhole } from './whole-messages.ts';

/** The time for the final disk writes. They only shorten the next start: acknowledged writes are in the log. */
const closeTimeoutMs = 10_000;

/** How long a closing host works on the calls that it has. New calls wait meanwhile. */
const finishTimeoutMs = 2000;

const parent = parentPort as MessagePort;
const tell = (message: FromNode): void => parent.postMessage(message);
const data = workerData as WorkerData;

let hostSocket: HostSocket | undefined;
/** Set once the node is ready. Until then, the ports hold their messages. */
let accept: EmbeddedNode['accept'] | undefined;
const waiting: MessagePort[] = [];

const stopped = new Promise<undefined>((resolve) => {
  parent.on('message', (message: ToNode) => {
    if (message.type === 'connection') connect(message.port);
    else if (message.type === 'stop') resolve(undefined);
    else process.exit();
  });
});

/** Never returns. */
export async function runThread({ onReady }: { readonly onReady: () => void }): Promise<void> {
  limitBufferPool();
  process.on('exit', () => {
    if (hostSocket?.isListening === true) giveStoreToOwner(data.directory);
    hostSocket?.close();
    Atomics.store(data.exited, 0, 1);
    Atomics.notify(data.exited, 0);
  });
  try {
    keepLevelLoaded();
    const claimed = await Promise.race([claim(), stopped]);
    if (claimed === undefined) tell({ type: 'resigned' });
    else await host(claimed, onReady);
  } catch (error) {
    tell({ type: 'failed', failure: startFailure(error) });
  }
  // The end of the thread releases the directory.
  process.exit();
}

function connect(port: MessagePort): void {
  if (accept === undefined) return void waiting.push(port);
  const socket = new PortSocket(port, { allowHalfOpen: true });
  serveWhole(socket, accept(socket as never));
}

async function claim(): Promise<ClaimedDirectory | undefined> {
  if (data.predecessor !== undefined) {
    await (await import('./node.ts')).loadNode();
    await awaitHandover(data.directory, data.predecessor);
  }
  return contend(data);
}

async function host(claimed: ClaimedDirectory, onReady: () => void): Promise<void> {
  const checkPath = (): unknown => data.stamp && checkStore(claimed.path, data.stamp);
  checkPath();
  if (data.role !== 'temporary') hostSocket = new HostSocket(claimed.path, data);
  if (data.role === 'shared' && hostSocket?.isListening !== true) {
    const cause = hostSocket?.problem;
    const advice = cause === undefined ? 'Use a local disk' : errorMessage(cause);
    throw new Error(`no Unix socket can be created in ${claimed.path}, so it cannot be shared. ${advice}`, { cause });
  }
  tell({ type: 'claimed' });
  // Loaded only now, so that other stores see this host early.
  const { startEmbeddedNode } = await import('./node.ts');
  checkPath();
  const node = await startEmbeddedNode(claimed.path, data);
  const serve = async (): Promise<void> => {
    await node.ready;
    // Safety: from its start the node watches its own files, so this shows that they are the store's.
    checkPath();
    accept = node.accept;
    for (const port of waiting.splice(0)) connect(port);
    hostSocket?.serve(accept);
    tell({ type: 'ready' });
    onReady();
    const end = await Promise.race([stopped, node.wanted.then(() => 'wanted' as const)]);
    if (end === 'wanted') tell({ type: 'resigned' });
    // A successor would be in the way of an application that is starting, or that will restart without `shared`.
    await handOver(node, { needsSuccessor: data.role === 'shared' && end !== 'wanted' });
  };
  const stoppedEarly = stopped.then(() => (accept === undefined ? undefined : new Promise(() => undefined)));
  try {
    await Promise.race([serve(), stoppedEarly, node.failed.then((error) => Promise.reject(error))]);
    // Other stores then retry at once. A response of a closing node would make them wait.
    hostSocket?.stopListening();
    node.disconnect();
  } catch (error) {
    // Before the node closes, so that calls report the cause instead of a lost connection.
    tell({ type: 'failed', failure: failureOf(error) });
    hostSocket?.stopListening();
  }
  setTimeout(() => process.exit(1), closeTimeoutMs);
  await node.close();
  await claimed.release();
  hostSocket?.close();
}

/** Serves until a successor is loaded, if one is needed, and then finishes the calls in flight. */
async function handOver(node: EmbeddedNode, { needsSuccessor }: { readonly needsSuccessor: boolean }): Promise<void> {
  if (hostSocket === undefined || !(await hostSocket.hasCallers())) return;
  if (needsSuccessor) await hostSocket.findSuccessor();
  hostSocket.stopListening();
  await node.finishRequests(finishTimeoutMs);
}

function startFailure(error: unknown): Failure {
  if (error instanceof NotStandalone) return { code: 'cluster_member', reason: error.message, isFinal: true };
  if ((error as Error).cause instanceof DirectoryQuarantined) return { ...failureOf(error), isFinal: true };
  if (!(error instanceof DataDirectoryError && error.code === 'locked')) return failureOf(error);
  const advice = {
    shared:
      'It does not share the directory. Stop it if it runs a version before 0.9. A node of "flotilla start" needs connect()',
    tool: 'It does not share the directory. Stop it if it runs a version before 0.9. A node of "flotilla start" needs --server',
    other:
      'Pass { shared: true } to use it together, or close that store first. A node of "flotilla start" needs connect()',
  }[data.role === 'shared' || data.role === 'tool' ? data.role : 'other'];
  return { code: 'directory_in_use', reason: `${error.message}. ${advice}` };
}
