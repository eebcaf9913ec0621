/** Runs one node as a child process. */
import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, existsSync, openSync, readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { isWindows } from '../base/platform.ts';
import { startWatchdog } from '../base/watchdog.ts';

/** The same paths from `src/testing` and `dist/testing`, so tests always run the built program. */
const [bundle, entry] = ['flotilla.js', 'main.js'].map((file) =>
  fileURLToPath(new URL(`../../dist/${file}`, import.meta.url)),
) as [string, string];
const program = existsSync(bundle) ? bundle : entry;

export interface NodeProcessOptions {
  readonly nodeId: string;
  readonly configFile: string;
  /** The node's stderr is appended to this file. */
  readonly logFile: string;
  /** Added to this process's environment. */
  readonly environment?: Readonly<Record<string, string>>;
}

interface StartOptions {
  /** No earlier cluster has had this node's address, so the node need not listen for one before it bootstraps. */
  readonly isNewCluster?: boolean;
}

/** A process's exit code, or the signal that terminated it. */
export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export type NodeProcessState = 'running' | 'paused' | 'exited';

interface Run {
  readonly child: ChildProcess;
  readonly exited: Promise<Exit>;
  readonly ready: Promise<void>;
  state: NodeProcessState;
}

/**
 * V8 flags for a node's process.
 *
 * The old generation may grow to twice its size after the last full collection. By default, V8 starts the next one as
 * soon as it has less headroom than the young generation could need. During snapshot transfers it then collected five
 * times a second on several threads, which starved the rest of the machine.
 *
 * The young generation is twice its default size (MiB per semi-space), so a put's garbage is dead when it is collected.
 * 64 MiB would use too much memory during moves and floods of requests.
 */
export const nodeFlags = ['--heap-growing-percent=100', '--max-semi-space-size=32'];

/**
 * glibc malloc settings for a node's process. By default each thread has its own arena, which retains freed memory, and
 * two arenas are enough. The mmap threshold, and with it the amount retained, is dynamic by default. It is fixed here
 * so that values of any size come from the heap, because a new mapping costs a page fault per 4 KiB. With a threshold
 * of 64 KiB, puts of 256 KiB took twice the CPU time.
 *
 * The thread pool is twice its default size, which lets six prefetches read the disk at once instead of two.
 */
export const nodeEnvironment: Readonly<Record<string, string>> = {
  MALLOC_ARENA_MAX: '2',
  MALLOC_MMAP_THRESHOLD_: '33554432',
  UV_THREADPOOL_SIZE: '8',
};

/** The child is killed however this process ends. Without a watchdog, it stops when its IPC channel closes. */
export class NodeProcess {
  readonly nodeId: string;
  readonly #options: NodeProcessOptions;
  #run: Run | undefined;

  constructor(options: NodeProcessOptions) {
    this.nodeId = options.nodeId;
    this.#options = options;
  }

  get state(): NodeProcessState {
    return this.#run?.state ?? 'exited';
  }

  /** The id of the current or most recent process. Undefined before the first start. */
  get pid(): number | undefined {
    return this.#run?.child.pid;
  }

  /** Resolves when the process has printed its ready line. Rejects with its last log line if it exits first. */
  start({ isNewCluster = false }: StartOptions = {}): Promise<void> {
    if (this.state !== 'exited') throw new Error(`${this.nodeId} is already running as process ${String(this.pid)}`);
    const child = this.#spawn(isNewCluster ? { FLOTILLA_LIMITS_BOOTSTRAP_WAIT_MS: '0' } : {});
    const exited = new Promise<Exit>((resolve) => {
      child.once('error', () => resolve({ code: null, signal: null }));
      child.once('exit', (code, signal) => resolve({ code, signal }));
    });
    const run: Run = { child, exited, ready: this.#untilReady(child, exited), state: 'running' };
    this.#run = run;
    run.ready.catch(() => undefined); // The caller of `start` gets the rejection, and may ignore it.
    void exited.then(() => (run.state = 'exited'));
    return run.ready;
  }

  /** Waits for the current process to exit. Resolves at once if none is running. */
  async exited(): Promise<Exit | undefined> {
    return this.#run?.exited;
  }

  /** Signals the process and waits for it to exit. Does nothing if it is not running. */
  async kill(signal: 'SIGKILL' | 'SIGTERM' | 'SIGINT' = 'SIGKILL'): Promise<void> {
    const run = this.#run;
    if (run === undefined || run.state === 'exited') return;
    // A stopped process handles no signal except SIGKILL until it is resumed.
    if (run.state === 'paused' && signal !== 'SIGKILL') this.resume();
    // On Windows, every signal ends a process at once.
    if (isWindows && signal !== 'SIGKILL') this.requestStop();
    else run.child.kill(signal);
    await run.exited;
  }

  /** Asks the process to finish its requests and exit. Unlike a signal, this is idempotent. */
  requestStop(): void {
    const run = this.#run;
    if (run === undefined || run.state === 'exited') return;
    if (run.state === 'paused') this.resume();
    if (run.child.connected) run.child.send('stop', () => undefined); // An error means that it has exited.
  }

  /** Freezes the process (SIGSTOP). Its connections stay open, but it does not respond. */
  pause(): void {
    this.#signal('running', 'SIGSTOP', 'paused');
  }

  resume(): void {
    this.#signal('paused', 'SIGCONT', 'running');
  }

  /** The node's log output, across all restarts. */
  stderr(): string {
    return readFileSync(this.#options.logFile, 'utf8');
  }

  /** The node's last log line, which gives the reason if it could not start. */
  lastLogLine(): string {
    return this.stderr().trimEnd().split('\n').at(-1) ?? '';
  }

  #spawn(settings: NodeJS.ProcessEnv): ChildProcess {
    const { logFile, configFile, environment } = this.#options;
    const log = openSync(logFile, 'a');
    const child = spawn(process.execPath, [...nodeFlags, program, 'start', '--config', configFile], {
      stdio: ['ignore', 'pipe', log, 'ipc'],
      env: { ...nodeEnvironment, ...inheritedEnvironment(), ...settings, ...environment },
    });
    closeSync(log);
    if (child.pid !== undefined) {
      const watchdog = startWatchdog();
      watchdog?.guard(child.pid);
      child.once('exit', () => watchdog?.release());
    }
    return child;
  }

  #signal(from: NodeProcessState, signal: NodeJS.Signals, to: NodeProcessState): void {
    if (isWindows) throw new Error('a node cannot be paused on Windows, which has no SIGSTOP');
    const run = this.#run;
    if (run === undefined || run.state !== from) throw new Error(`${this.nodeId} is ${this.state}, not ${from}`);
    run.child.kill(signal);
    run.state = to;
  }

  async #untilReady(child: ChildProcess, exited: Promise<Exit>): Promise<void> {
    const ready = new Promise<'ready'>((resolve) => {
      if (child.stdout === null) return;
      createInterface({ input: child.stdout }).on('line', (line) => {
        if (line.startsWith(`ready nodeId=${this.nodeId} `)) resolve('ready');
      });
    });
    const first = await Promise.race([ready, exited]);
    if (first === 'ready') return;
    const how = first.signal ?? `code ${String(first.code)}`;
    throw new Error(`${this.nodeId} exited with ${how} before it was ready: ${this.lastLogLine()}`);
  }
}

/** Drops `FLOTILLA_*` variables, which would override the configuration file of every node. */
function inheritedEnvironment(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('FLOTILLA_')));
}
