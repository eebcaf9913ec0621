/** Runs and times the programs that a user starts: the `flotilla` command, `etcdctl` and the scripts in `programs/`. */
import { once } from 'node:events';
import { closeSync, cpSync, openSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { manifestOf, ownCheckout } from '../checkout.js';
import { libraries } from '../libraries.js';
import { makeDirectory, MemoryWatch, spawnTied } from '../processes.js';
import { timeoutMs } from './rows.js';

/**
 * With NODE_EXTRA_CA_CERTS, Node.js parses all trusted certificates at every start. The tools' own variables could
 * name another server.
 */
const environment = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^(NODE_EXTRA_CA_CERTS$|FLOTILLA_|ETCDCTL_)/.test(name)),
);

/**
 * Resolves to `{ seconds, output, memoryMiB }`, and rejects unless the program exits with 0. With `outputFile`, the
 * output goes there. `memoryMiB` is the peak of its anonymous memory, and is sampled too seldom for a short run.
 */
export async function timeProgram([program, ...words], { outputFile } = {}) {
  const stdout = outputFile === undefined ? 'pipe' : openSync(outputFile, 'w');
  const startedAt = performance.now();
  const child = spawnTied(program, words, { stdio: ['ignore', stdout, 'pipe'], env: environment });
  const memory = new MemoryWatch([{ nodeId: program, pid: child.pid }], 50);
  const [[code], output, errors] = await Promise.all([
    once(child, 'exit'),
    child.stdout && text(child.stdout),
    text(child.stderr),
  ]);
  const seconds = (performance.now() - startedAt) / 1000;
  const memoryMiB = memory.stop().get(program).own;
  if (outputFile !== undefined) closeSync(stdout);
  if (code !== 0) throw new Error(`${[program, ...words].join(' ')} exited with code ${code}: ${errors}`);
  return { seconds, output, memoryMiB };
}

export function script(name, ...words) {
  return [process.execPath, fileURLToPath(new URL(`programs/${name}`, import.meta.url)), ...words];
}

/** Without a `server`, the command works on files only. */
export function etcdctl(server, ...words) {
  const address = server === undefined ? [] : ['--endpoints', server.urls[0], '--command-timeout', `${timeoutMs}ms`];
  return ['etcdctl', ...address, ...words];
}

const installedCommands = new Map();

export function flotilla({ checkout = ownCheckout }, server, ...words) {
  const command = installedCommands.getOrInsertComputed(checkout, install);
  const address = server === undefined ? [] : ['--server', server.urls.join(), '--timeout', `${timeoutMs}ms`];
  return [process.execPath, command, ...words, ...address];
}

/**
 * Returns the path of the command in a directory that lacks the sources, like an installed package. In a checkout, it
 * would first compare the age of every source file with the build.
 */
function install(checkout) {
  const directory = makeDirectory('flotilla-installed-');
  const { bin, files } = manifestOf(checkout);
  for (const file of ['package.json', bin.flotilla, ...files.filter((path) => !path.startsWith('dist/'))]) {
    cpSync(join(checkout, file), join(directory, file), { recursive: true });
  }
  for (const folder of ['dist', 'node_modules']) symlinkSync(join(checkout, folder), join(directory, folder));
  return join(directory, bin.flotilla);
}

/** Gives `use` a client of `libraries.js`, with which a row writes a program's input or checks its effect. */
export async function withClient({ library, checkout }, { urls }, use) {
  const client = await libraries[library](urls, { checkout, timeoutMs });
  try {
    return await use(client);
  } finally {
    await client.close();
  }
}
