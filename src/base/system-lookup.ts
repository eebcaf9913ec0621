/**
 * Runs `getaddrinfo`, so that the hosts file, search domains and NSS modules apply.
 *
 * Node.js runs at most two such calls at a time, on the thread pool that LevelDB and file I/O use. It cannot cancel
 * them, and even `process.exit` waits for them. Two dead names would therefore block all others, and one would delay a
 * shutdown. A child process has a pool of its own, and nothing waits for it.
 */
import type { ChildProcess } from 'node:child_process';
import dns from 'node:dns';
import { isWindows } from './platform.ts';
import { clearTimeout, setImmediate, setTimeout } from './real-timers.ts';

/** Resolves with at least one IP address, or rejects with an error that has a `code`. */
export type LookUp = (host: string) => Promise<readonly string[]>;

const slowMs = 250;
const lookupsPerChild = 32;
const childIdleMs = 60_000;
/** A child acknowledges each request before it looks the name up. One that takes longer has hung. */
const acknowledgeTimeoutMs = 5000;

/** For nodes and commands. `localhost` is in the hosts file, and not worth a process. */
export function lookUpIsolated(host: string): Promise<readonly string[]> {
  return host === 'localhost' ? lookUpDirectly(host) : lookUpInChild(host, () => lookUpDirectly(host));
}

/** The lookups of `lookUpLocally` in order of arrival. The first is running. */
const queue = new Set<() => void>();

/**
 * For the client library, which should not start processes while DNS works. It runs one lookup at a time, which leaves
 * the other thread to the application, and turns to a child process for each that is slow or has to wait.
 */
export function lookUpLocally(host: string): Promise<readonly string[]> {
  return new Promise((resolve, reject) => {
    let direct: Promise<readonly string[]> | undefined;
    const run = (): void => {
      direct = lookUpDirectly(host);
      void direct.then(resolve, reject).then(() => {
        clearTimeout(timer);
        queue.delete(run);
        const [next] = queue;
        next?.();
      });
    };
    const turnToChild = (): void => {
      if (!queue.has(run)) return;
      if (direct === undefined) queue.delete(run);
      lookUpInChild(host, () => direct ?? lookUpDirectly(host)).then(resolve, reject);
    };
    // Pending results are read first: this process may be the one that was slow.
    const timer = setTimeout(() => setImmediate(turnToChild), slowMs);
    if (queue.add(run).size === 1) run();
  });
}

function lookUpDirectly(host: string): Promise<readonly string[]> {
  return new Promise((resolve, reject) => {
    dns.lookup(host, { all: true, hints }, (error, records) => {
      if (error === null) resolve(records.map(({ address }) => address));
      else reject(error);
    });
  });
}

/** The same hints that `net.connect` uses. */
const hints = isWindows ? 0 : dns.ADDRCONFIG;

/**
 * LevelDB opens its files without close-on-exec, so the child first closes the files that it has inherited. It would
 * otherwise keep the space of deleted ones. It kills itself with SIGKILL, because any other exit would wait for its
 * lookups.
 */
const childProgram = `
  const fs = process.getBuiltinModule('node:fs');
  for (const fd of fs.existsSync('/dev/fd') ? fs.readdirSync('/dev/fd').map(Number) : []) {
    try {
      const stats = fs.fstatSync(fd);
      if (stats.isFile() || stats.isDirectory()) fs.closeSync(fd);
    } catch {}
  }
  process.chdir('/');
  process.title = 'flotilla-dns';
  const end = () => process.kill(process.pid, 'SIGKILL');
  const idle = setTimeout(end, ${childIdleMs});
  process.on('disconnect', end).on('error', end).on('message', ({ id, host, hints }) => {
    idle.refresh();
    process.send({});
    process.getBuiltinModule('node:dns').lookup(host, { all: true, hints }, (error, records) => {
      process.send({ id, code: error?.code, addresses: records?.map(({ address }) => address) });
    });
  });`;

interface LookupReply {
  readonly id?: number;
  readonly code?: string;
  readonly addresses?: readonly string[];
}

interface Child {
  readonly process: ChildProcess;
  /** By request id. Called without a reply if the process could not start. */
  readonly waiting: Map<number, (reply: LookupReply | undefined) => void>;
  /** Runs from a request until the child's next message. */
  watchdog?: NodeJS.Timeout | undefined;
}

let current: Child | undefined;
let lastId = 0;

/** Calls `otherwise` if no process can be started. */
function lookUpInChild(host: string, otherwise: () => Promise<readonly string[]>): Promise<readonly string[]> {
  // A child whose threads are all stuck gets no more requests, and so ends.
  if (current === undefined || current.waiting.size >= lookupsPerChild) current = startChild();
  const child = current;
  if (child === undefined) return otherwise();
  return new Promise((resolve, reject) => {
    const id = ++lastId;
    child.waiting.set(id, (reply) => {
      child.waiting.delete(id);
      if (reply === undefined) resolve(otherwise());
      else if (reply.addresses !== undefined) resolve(reply.addresses);
      else reject(Object.assign(new Error(`DNS lookup of ${host} failed`), { code: reply.code }));
    });
    child.process.send({ id, host, hints });
    child.watchdog ??= killUnlessHeard(child);
  });
}

function killUnlessHeard(child: Child): NodeJS.Timeout {
  const kill = (): void => {
    if (child.watchdog === timer) child.process.kill('SIGKILL');
  };
  // Pending messages are read first: this process may be the one that was slow.
  const timer = setTimeout(() => setImmediate(kill), acknowledgeTimeoutMs).unref();
  return timer;
}

function startChild(): Child | undefined {
  const spawned = spawnNode();
  if (spawned === undefined) return undefined;
  const child: Child = { process: spawned, waiting: new Map() };
  let hasStarted = false;
  const end = (): void => {
    if (current === child) current = undefined;
    for (const finish of child.waiting.values()) finish(hasStarted ? { code: 'EAI_AGAIN' } : undefined);
  };
  spawned.on('error', end).on('disconnect', end);
  spawned.on('message', (reply: LookupReply) => {
    hasStarted = true;
    clearTimeout(child.watchdog);
    child.watchdog = undefined;
    child.waiting.get(reply.id ?? 0)?.(reply);
  });
  spawned.unref();
  spawned.channel?.unref();
  // There is no channel if the process is out of file descriptors.
  return spawned.connected ? child : undefined;
}

function spawnNode(): ChildProcess | undefined {
  // In Electron or a single executable, this path would start the application again.
  if (!/[/\\]node(js)?[-\d]*(\.exe)?$/i.test(process.execPath)) return undefined;
  try {
    return process.getBuiltinModule('node:child_process').spawn(process.execPath, ['-e', childProgram], {
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      // libuv gives lookups half of its threads.
      env: { ...process.env, UV_THREADPOOL_SIZE: String(2 * lookupsPerChild) },
      windowsHide: true,
    });
  } catch {
    // Node's permission model forbids it.
    return undefined;
  }
}
