/**
 * The rows of the kind `tool`: import, export, backup and restore. They have the form of those in `starts.js`. Only the
 * commands are timed, and neither the start of a cluster nor the check of a result.
 */
import assert from 'node:assert/strict';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { below, keyOf, numbersBelow, values } from '../application.js';
import { makeDirectory, MemoryWatch, residentMemoryMiB, waitBriefly } from '../processes.js';
import { etcdctl, flotilla, script, timeProgram, withClient } from './programs.js';

const valueOf = (number) => values[number % values.length];

/**
 * The commands of each store. `restore` resolves to the run and to the new server. `exported` reads an export's
 * records, and `backedUp` has the tool verify a backup and count its keys.
 */
const stores = {
  flotilla: (side) => ({
    import: (server, file) => timeProgram(flotilla(side, server, 'import', file)),
    export: (server, file) => timeProgram(flotilla(side, server, 'export'), { outputFile: file }),
    backup: (server, file) => timeProgram(flotilla(side, server, 'backup', file)),
    async restore(file) {
      const server = await side.newServer('flotilla');
      await waitBriefly(server.pids());
      return { server, run: await timeProgram(flotilla(side, server, 'restore', file)) };
    },
    exported(text) {
      const lines = text.trimEnd().split('\n');
      // The first line is a header, and the last one a count.
      return lines.slice(1, -1).map((line) => JSON.parse(line));
    },
    async backedUp(file) {
      const { output } = await timeProgram(flotilla(side, undefined, 'backup', '--verify', '--json', file));
      return JSON.parse(output).keys;
    },
  }),

  etcd3: (side) => ({
    import: (server, file) => timeProgram(script('import-etcd.js', file, ...server.urls)),
    export: (server, file) => timeProgram(etcdctl(server, 'get', '--prefix', '', '-w', 'json'), { outputFile: file }),
    backup: (server, file) => timeProgram(etcdctl(server, 'snapshot', 'save', file)),
    /** etcd restores each member's directory while it is stopped. All three are restored at once. */
    async restore(file) {
      let runs;
      const restoreMember = (flags) => timeProgram(etcdctl(undefined, 'snapshot', 'restore', file, ...flags));
      const restore = async (members) => {
        runs = await Promise.all(members.map(restoreMember));
      };
      const server = await side.newServer('etcd3', { restore });
      return { server, run: runs.reduce((slowest, run) => (run.seconds > slowest.seconds ? run : slowest)) };
    },
    exported: (text) => JSON.parse(text).kvs.map(({ key, value }) => ({ key: atob(key), value: atob(value) })),
    /** The count includes a few rows of etcd's own. */
    async backedUp(file) {
      const { output } = await timeProgram(etcdctl(undefined, 'snapshot', 'status', file, '-w', 'json'));
      return JSON.parse(output).totalKey;
    },
  }),
};

let directory;
const inputs = new Map();

function fileNamed(name) {
  directory ??= makeDirectory('flotilla-bench-');
  return join(directory, name);
}

/** All sides import the same JSON Lines. */
function inputOf(keys) {
  return inputs.getOrInsertComputed(keys, () => {
    const file = fileNamed(`${keys}.jsonl`);
    const lines = numbersBelow(keys).map((number) => JSON.stringify({ key: keyOf(number), value: valueOf(number) }));
    writeFileSync(file, `${lines.join('\n')}\n`);
    return file;
  });
}

/** What the operations of one side and row have in common. */
function contextOf(side, row) {
  const library = side.libraryOf(row);
  const store = stores[library](side);
  const fill = (server) => store.import(server, inputOf(row.keys));
  return {
    library,
    store,
    fill,
    file: fileNamed(`${side.name}-${row.name}.ndjson.gz`),
    /** A server that holds the row's keys, and no others. */
    source: () => side.sharedServer(library, { key: `${library} with ${row.keys} keys`, fill }),
    async checkAndClose(server) {
      await withClient({ library, checkout: side.checkout }, server, async (client) => {
        assert.equal(await client.count('item/'), row.keys);
        const number = below(row.keys);
        assert.equal(Buffer.from(await client.get(keyOf(number))).toString(), valueOf(number));
      }).finally(() => server.close());
    },
  };
}

const figuresOf = ({ seconds, memoryMiB }) => ({ calls: 1, seconds, memoryMiB });

/** Adds to a run how much the anonymous memory of a node grew at most. */
async function withNodeGrowth(server, measure) {
  const before = new Map(server.pids().map((pid) => [pid, residentMemoryMiB(pid).own]));
  const nodes = server.pids().map((pid) => ({ nodeId: pid, pid }));
  const memory = new MemoryWatch(nodes, 50);
  const run = await measure().finally(() => memory.stop());
  const growths = [...memory.stop()].map(([pid, { own }]) => own - before.get(pid));
  return { ...figuresOf(run), nodeGrowthMiB: Math.max(...growths) };
}

export const tools = {
  import(side, row) {
    const { library, fill, checkAndClose } = contextOf(side, row);
    inputOf(row.keys);
    return {
      async run() {
        const server = await side.newServer(library);
        await waitBriefly(server.pids());
        const run = await fill(server);
        await checkAndClose(server);
        return figuresOf(run);
      },
    };
  },

  async export(side, row) {
    const { store, source, file } = contextOf(side, row);
    const server = await source();
    return {
      async run() {
        const run = await store.export(server, file);
        const records = store.exported(readFileSync(file, 'utf8'));
        const isRight = ({ key, value }, number) => key === keyOf(number) && value === valueOf(number);
        assert(records.length === row.keys && records.every(isRight), 'the export has other records');
        rmSync(file);
        return figuresOf(run);
      },
    };
  },

  async backup(side, row) {
    const { store, source, file } = contextOf(side, row);
    const server = await source();
    return {
      run() {
        rmSync(file, { force: true });
        return withNodeGrowth(server, () => store.backup(server, file));
      },
      async end() {
        assert((await store.backedUp(file)) >= row.keys, 'the backup lacks keys');
        rmSync(file);
      },
    };
  },

  async restore(side, row) {
    const { store, source, file, checkAndClose } = contextOf(side, row);
    await store.backup(await source(), file);
    return {
      async run() {
        const { server, run } = await store.restore(file);
        await checkAndClose(server);
        return figuresOf(run);
      },
      end: () => rmSync(file),
    };
  },
};
