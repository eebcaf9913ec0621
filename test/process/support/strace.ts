/** Observes running processes' fsyncs and synchronous writes with strace, independently of the program. */
import { spawn, spawnSync } from 'node:child_process';
import { constants, readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { parseSyncCalls, type SyncCall } from './sync-calls.ts';

export interface SyncWatch {
  /** The current size of the output, which orders the caller's events among the traced calls. */
  readonly position: () => number;
  /** Detaches, and returns the completed calls of each process. Rejects if strace ended early and so missed calls. */
  stop(): Promise<SyncCall[][]>;
}

/** Why fsyncs cannot be traced on this machine, or undefined if they can. */
export function straceMissing(): string | undefined {
  const tried = spawnSync('strace', ['-qq', '-o', '/dev/null', '-e', 'trace=fsync', 'true'], {
    encoding: 'utf8',
    timeout: 10_000,
  });
  if (tried.error !== undefined) return 'strace is not installed: whether fsync precedes each answer was NOT checked';
  return tried.status === 0 ? undefined : `strace may not trace here (${tried.stderr.trim()}): fsyncs were NOT checked`;
}

/** Longer than a put takes on a busy machine, so that a response that does not wait for a sync comes before its end. */
const addedDelayUs = 40_000;

/**
 * Delays each fsync and positional write slightly. Resolves once all threads except the main ones are traced, and
 * rejects if strace cannot attach. No response waits for a sync on the main thread, and delaying its HIGHWATER writes
 * would make a premature response appear to be on time.
 */
export async function watchSyncs(pids: readonly number[], file: string): Promise<SyncWatch> {
  const calls = 'fdatasync,fsync,pwrite64';
  const slower = `inject=${calls}:delay_enter=${addedDelayUs}`;
  const threadsByProcess = pids.map((pid) => readdirSync(`/proc/${pid}/task`).filter((id) => id !== String(pid)));
  const threads = threadsByProcess.flat();
  // Prints the paths of descriptors, but not the written data.
  const form = ['-y', '-s', '0', '-o', file];
  const words = [...form, '-e', `trace=${calls}`, '-e', slower, ...threads.flatMap((thread) => ['-p', thread])];
  const strace = spawn('strace', words, { stdio: ['ignore', 'ignore', 'pipe'] });
  const exited = new Promise<void>((resolve) => strace.once('exit', () => resolve()));
  let said = '';
  await new Promise<void>((resolve, reject) => {
    strace.stderr.on('data', (chunk: Buffer) => {
      said += chunk.toString();
      if (said.split(' attached').length > threads.length) resolve();
    });
    strace.once('error', reject);
    void exited.then(() => reject(new Error(`strace ended: ${said.trim()}`)));
  });
  return {
    position: () => statSync(file).size,
    async stop() {
      const unsynced = pids.flatMap(unsyncedLogFiles);
      if ((strace.exitCode ?? strace.signalCode) !== null) throw new Error(`strace ended early: ${said.trim()}`);
      strace.kill('SIGINT');
      await exited;
      const synced = parseSyncCalls(readFileSync(file, 'utf8'), unsynced);
      return threadsByProcess.map((own) => synced.filter(({ thread }) => own.includes(thread)));
    },
  };
}

/** The Raft log files that the process has open for writing without O_DSYNC. A write to them is not a sync. */
export function unsyncedLogFiles(pid: number): string[] {
  return readdirSync(`/proc/${pid}/fd`).flatMap((descriptor) => {
    try {
      const path = readlinkSync(`/proc/${pid}/fd/${descriptor}`);
      return path.endsWith('.wal') && writesUnsynced(openFlags(pid, descriptor)) ? [path] : [];
    } catch (error) {
      // Closed since the descriptors were listed.
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw error;
    }
  });
}

function writesUnsynced(flags: number): boolean {
  return (flags & (constants.O_WRONLY | constants.O_RDWR)) !== 0 && (flags & constants.O_DSYNC) === 0;
}

function openFlags(pid: number, descriptor: string): number {
  const octal = /^flags:\s+(?<octal>[0-7]+)$/m.exec(readFileSync(`/proc/${pid}/fdinfo/${descriptor}`, 'utf8'));
  return parseInt(octal?.groups?.['octal'] ?? '', 8);
}
