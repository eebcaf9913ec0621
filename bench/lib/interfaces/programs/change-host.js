/**
 * `node change-host.js handover|takeover ENTRY DIRECTORY` opens an embedded store as the guest of another process, and
 * prints how long a write waits when that host goes away. ENTRY is the URL of `flotilla/embedded`.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';

const [change, entry, directory] = process.argv.slice(2);

/** The host closes when its input ends, which also happens if this process dies. */
const hostProgram = `
  const store = await (await import(process.argv[1])).open(process.argv[2]);
  console.log();
  process.stdin.on('end', () => store.close()).resume();`;
const host = spawn(process.execPath, ['--input-type=module', '-e', hostProgram, entry, directory]);
await once(host.stdout, 'data');
const store = await (await import(entry)).open(directory, { shared: true, timeoutMs: 30_000 });
await store.set('first', '');

/** Each resolves to milliseconds. */
const changes = {
  /** The slowest write while the host closes. */
  async handover() {
    host.stdin.end();
    let slowestMs = 0;
    do {
      const startedAt = performance.now();
      await store.set('first', '');
      slowestMs = Math.max(slowestMs, performance.now() - startedAt);
    } while (host.exitCode === null);
    return slowestMs;
  },

  /** From killing the host until a write has succeeded. */
  async takeover() {
    const startedAt = performance.now();
    host.kill('SIGKILL');
    await once(host, 'exit');
    await store.set('first', '');
    return performance.now() - startedAt;
  },
};

console.log(JSON.stringify({ seconds: (await changes[change]()) / 1000 }));
await store.close();
