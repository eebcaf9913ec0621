/**
 * The program of the node's thread. Whatever happens here ends only this thread: `process.exit` does, and so does an
 * uncaught error, which `NodeThread` reports as a failure.
 */
import type { Socket } from 'node:net';
import { parentPort, workerData, type MessagePort } from 'node:worker_threads';
import { failureOf, type Failure, type FromNode, type ThreadData, type ToNode } from './messages.ts';
import { startEmbeddedNode, type EmbeddedNode } from './node.ts';
import { PortSocket } from './port-socket.ts';
import { DataDirectoryError } from '../storage/directory/data-directory.ts';
import { NotStandalone } from '../server/node/lifecycle/standalone.ts';

/** The time for the final disk writes. They only shorten the next start: acknowledged writes are in the log. */
const closeTimeoutMs = 10_000;

const parent = parentPort as MessagePort;
const tell = (message: FromNode): void => parent.postMessage(message);
const data = workerData as ThreadData;

try {
  const node = await startEmbeddedNode(data);
  try {
    await Promise.race([serveUntilStopped(node), node.failed.then((error) => Promise.reject(error))]);
  } catch (error) {
    // Before the node closes, so that calls report the cause instead of a lost connection.
    tell({ type: 'failed', failure: failureOf(error) });
  }
  setTimeout(() => process.exit(1), closeTimeoutMs);
  await node.close();
} catch (error) {
  tell({ type: 'failed', failure: startFailure(error) });
}
process.exit();

function serveUntilStopped(node: EmbeddedNode): Promise<void> {
  return new Promise((resolve, reject) => {
    parent.on('message', (message: ToNode) => {
      if (message.type === 'stop') resolve();
      else node.accept(new PortSocket(message.port, { allowHalfOpen: true }) as unknown as Socket);
    });
    node.ready.then(() => tell({ type: 'ready' }), reject);
  });
}

function startFailure(error: unknown): Failure {
  if (error instanceof NotStandalone) return { code: 'cluster_member', reason: error.message };
  if (!(error instanceof DataDirectoryError && error.code === 'locked')) return failureOf(error);
  const advice = 'Close that store first, or serve the directory with "flotilla start" and use connect() everywhere';
  return { code: 'directory_in_use', reason: `${error.message}. ${advice}` };
}
