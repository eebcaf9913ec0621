#!/usr/bin/env node
/**
 * The `flotilla` command that npm installs. Its first line must name Node.js, because npm's shim on Windows runs what
 * that line names. `flotilla.js` does the work.
 *
 * A node needs the settings explained in `testing/node-process.ts`, which must be in place before Node.js starts.
 * `flotilla start` therefore starts it again. BusyBox has no `env -S` with which the first line could do that.
 */
const nodeFlags = ['--heap-growing-percent=100', '--max-semi-space-size=32'];
const nodeEnvironment = {
  ...process.env,
  MALLOC_ARENA_MAX: '2',
  MALLOC_MMAP_THRESHOLD_: '33554432',
  UV_THREADPOOL_SIZE: process.env.UV_THREADPOOL_SIZE || '8',
};
const nodeWords = [...nodeFlags, ...process.argv.slice(1)];

/** Tells a child process of `runAsChild` from that of any other parent. */
const childName = 'flotilla-node';
const forwardedSignals = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR2'];

if (!needsRestart()) await run();
else if (process.execve === undefined) await runAsChild();
else process.execve(process.execPath, [process.execPath, ...nodeWords], nodeEnvironment);

function needsRestart() {
  if (process.argv[2] !== 'start' || process.platform === 'win32') return false;
  // A caller that passes flags has chosen the settings. A restart would lose a parent's channel.
  if (process.execArgv.length > 0 || process.connected) return false;
  // It would also lose inherited descriptors, and the bytes that are not UTF-8, which the program must see to refuse.
  const settings = Object.entries(process.env).flatMap(([name, value]) => (name.startsWith('FLOTILLA_') ? value : []));
  return ![...process.argv, ...settings].some((word) => /\/(dev|self)\/fd\/|\uFFFD/.test(word));
}

async function run() {
  if (process.argv0 === childName) {
    // The parent was killed, which must end the node as if it were the same process.
    const end = () => process.kill(process.pid, 'SIGKILL');
    if (!process.connected) end();
    process.on('disconnect', end).channel.unref();
  }
  await import('./flotilla.js');
}

/** Node.js before 22.15 cannot replace its process, so this one stays, and passes on the signals and the exit status. */
async function runAsChild() {
  const { spawn } = await import('node:child_process');
  const { closeSync } = await import('node:fs');
  const stdio = ['inherit', 'inherit', 'inherit', 'ipc'];
  const child = spawn(process.execPath, nodeWords, { argv0: childName, env: nodeEnvironment, stdio });
  for (const signal of forwardedSignals) process.on(signal, () => child.kill(signal));
  child.on('exit', (code, signal) => {
    // At its exit, Node.js restores the modes of the terminals that it still holds, and aborts if one has closed.
    for (const descriptor of [0, 1, 2]) closeSync(descriptor);
    if (signal !== null) process.removeAllListeners(signal).kill(process.pid, signal);
    process.exit(code ?? 1);
  });
}
