#!/usr/bin/env node
/**
 * The `flotilla` command that npm installs. Its first line must name Node.js, because npm's shim on Windows runs what
 * that line names. `flotilla.js` does the work.
 *
 * A node needs the settings explained in `testing/node-process.ts`, which must be in place before Node.js starts.
 * `flotilla start` therefore starts it again. BusyBox has no `env -S` with which the first line could do that.
 */
import { fileURLToPath } from 'node:url';

const nodeFlags = ['--heap-growing-percent=100', '--max-semi-space-size=32'];
const nodeEnvironment = {
  ...process.env,
  MALLOC_ARENA_MAX: '2',
  MALLOC_MMAP_THRESHOLD_: '33554432',
  UV_THREADPOOL_SIZE: process.env.UV_THREADPOOL_SIZE || '8',
};

if (needsRestart()) restart();
await import('./flotilla.js');

function needsRestart() {
  if (process.argv[2] !== 'start' || process.platform === 'win32') return false;
  // A caller that passes flags has chosen the settings. A restart would lose a parent's channel.
  if (process.execArgv.length > 0 || process.connected) return false;
  // It would also lose inherited descriptors.
  const settings = Object.entries(process.env).flatMap(([name, value]) => (name.startsWith('FLOTILLA_') ? value : []));
  return ![...process.argv, ...settings].some((word) => /\/(dev|self)\/fd\//.test(word));
}

/**
 * Returns only if Node.js cannot replace its process. The node then runs without the settings. A child process could
 * have them, but the process id that a supervisor watches, stops and kills must be the node's.
 */
function restart() {
  try {
    process.execve(process.execPath, [process.execPath, ...nodeFlags, ...process.argv.slice(1)], nodeEnvironment);
  } catch (error) {
    const launcher = fileURLToPath(new URL('flotilla.js', import.meta.url));
    // `main.ts` logs it, so that it has the format of the node's other lines.
    globalThis.flotillaLaunchNotice =
      `the node runs without its memory settings, because the command cannot replace its process (${error.message}). ` +
      `To apply them, run ${launcher} in place of the flotilla command`;
  }
}
