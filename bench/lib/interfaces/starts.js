/**
 * The rows of the kind `start`, in which each run is a new process. An operation gets a side and a row, and returns
 * `run()`, which times one process and checks its effect, and may return `end()`.
 */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { entryUrl } from '../checkout.js';
import { makeDirectory, removeDirectory } from '../processes.js';
import { randomText } from '../report.js';
import { etcdctl, flotilla, script, timeProgram, withClient } from './programs.js';

/** For a script that times a part of its own run, and prints that as JSON. */
async function selfTimed(words) {
  return { calls: 1, ...JSON.parse((await timeProgram(words)).output) };
}

function changeOfHost(side, { operation }) {
  const directory = makeDirectory('flotilla-bench-');
  return {
    run: () => selfTimed(script('change-host.js', operation, entryUrl('./embedded', side.checkout), directory)),
    end: () => removeDirectory(directory),
  };
}

export const starts = {
  async script(side, row) {
    const target = { library: side.libraryOf(row), checkout: side.checkout };
    const server = await side.sharedServer(target.library);
    const program =
      target.library === 'etcd3' ? script('set-etcd.js') : script('set-flotilla.js', entryUrl('.', side.checkout));
    const written = [];
    return {
      async run() {
        const key = `script/${randomUUID()}`;
        const { seconds } = await timeProgram([...program, key, ...server.urls]);
        written.push(key);
        return { calls: 1, seconds };
      },
      end: () =>
        withClient(target, server, async (client) => {
          for (const key of written) assert.equal((await client.get(key))?.length, key.length);
        }),
    };
  },

  async get(side, row) {
    const target = { library: side.libraryOf(row), checkout: side.checkout };
    const server = await side.sharedServer(target.library);
    const value = randomText(row.bytes);
    await withClient(target, server, (client) => client.set(row.name, value));
    const program =
      target.library === 'etcd3'
        ? etcdctl(server, 'get', row.name, '--print-value-only')
        : flotilla(side, server, 'get', row.name);
    return {
      async run() {
        const { seconds, output } = await timeProgram(program);
        assert(output.trimEnd() === value, 'the command printed another value');
        return { calls: 1, seconds };
      },
    };
  },

  /** The first run writes the row's keys. Without keys, each run gets a new directory. */
  open(side, row) {
    const parent = makeDirectory('flotilla-bench-');
    const entry = side.libraryOf(row) === 'level' ? 'classic-level' : entryUrl('./embedded', side.checkout);
    let runs = 0;
    return {
      async run() {
        runs += 1;
        const directory = join(parent, row.keys === 0 ? String(runs) : 'kept');
        return selfTimed(script('open-store.js', entry, directory, String(row.keys), runs === 1 ? 'fill' : 'check'));
      },
      end: () => removeDirectory(parent),
    };
  },

  handover: changeOfHost,
  takeover: changeOfHost,
};
