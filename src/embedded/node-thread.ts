/** The worker thread that runs the node, as the application's thread sees it. */
import { rm } from 'node:fs/promises';
import { MessageChannel, Worker } from 'node:worker_threads';
import { failureOf, type Failure, type FromNode, type ThreadData, type ToNode } from './messages.ts';
import { PortSocket } from './port-socket.ts';

/** The same path from `src/embedded` and `dist/embedded`. The package has the HTTP server only in its bundle. */
const program = new URL('../../dist/bundle/embedded-worker.js', import.meta.url);

/** V8's default of 48 MiB would be half of the store's memory. */
const youngGenerationMiB = 12;

export class NodeThread {
  readonly ready: Promise<undefined>;
  /** Resolves if the node cannot start, or stops without being asked to. */
  readonly failed: Promise<Failure>;
  readonly #worker: Worker;
  readonly #exited: Promise<void>;
  #isStopping = false;

  constructor(workerData: ThreadData) {
    const worker = new Worker(program, {
      workerData,
      name: 'flotilla',
      // The application's flags, such as --input-type or a loader, are not meant for this program.
      execArgv: [],
      // Otherwise Node.js pipes these, and adds listeners to the application's streams.
      stdout: true,
      stderr: true,
      resourceLimits: { maxYoungGenerationSizeMb: youngGenerationMiB },
    });
    this.#worker = worker;
    this.#exited = new Promise((resolve) => worker.once('exit', resolve)).then(async () => {
      // `close` never rejects, and the system cleans its temporary directory eventually.
      if (workerData.isTemporary) await rm(workerData.directory, { recursive: true }).catch(() => undefined);
    });
    this.ready = new Promise((resolve) => {
      worker.on('message', ({ type }: FromNode) => {
        if (type !== 'ready') return;
        // As with `connect`, only calls, watches and leases keep the process alive. Acknowledged writes are on disk.
        worker.unref();
        resolve(undefined);
      });
    });
    this.failed = new Promise((resolve) => {
      worker.on('message', (message: FromNode) => message.type === 'failed' && resolve(message.failure));
      worker.on('error', (error) => resolve(failureOf(error)));
      worker.on('exit', (code) => this.#isStopping || resolve(failureOf(`its thread exited with code ${code}`)));
    });
  }

  connect(): PortSocket {
    const { port1, port2 } = new MessageChannel();
    this.#worker.postMessage({ type: 'connection', port: port2 } satisfies ToNode, [port2]);
    return new PortSocket(port1, { allowHalfOpen: false });
  }

  /** Resolves once the directory is released, and deleted if it is temporary. Never rejects. */
  stop(): Promise<void> {
    this.#isStopping = true;
    this.#worker.ref();
    this.#worker.postMessage({ type: 'stop' } satisfies ToNode);
    return this.#exited;
  }
}
