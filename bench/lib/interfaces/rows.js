/** The rows of `npm run bench -- interfaces`. */

/** For all clients and commands, so that a stall lowers a figure and does not end the run. */
export const timeoutMs = 60_000;

const manyCallers = 32;
const largeBytes = 20_000;

/**
 * A family is an interface with its peer. `sides` names the library that this project and the peer use, which also
 * decides the server that each needs. The `kind` says how its rows are timed:
 *
 *   loop     callers repeat a call in an application's process
 *   start    each turn is one short run of a program
 *   tool     each turn is one run of a command on a whole store
 */
export const families = {
  sessions: { title: 'Sessions', peer: 'connect-redis', kind: 'loop', sides: ['flotilla', 'redis'] },
  queue: { title: 'Queue', peer: 'BullMQ', kind: 'loop', sides: ['flotilla', 'redis'] },
  'embedded-queue': { title: 'Queue, embedded', peer: 'BullMQ', kind: 'loop', sides: ['embedded', 'redis'] },
  collections: { title: 'Collections', peer: 'etcd3', kind: 'loop', sides: ['flotilla', 'etcd3'] },
  keyv: { title: 'Keyv', peer: 'Redis', kind: 'loop', sides: ['flotilla', 'redis'] },
  limiter: { title: 'Rate limiter', peer: 'Redis', kind: 'loop', sides: ['flotilla', 'redis'] },
  level: { title: 'Level adapter', peer: 'etcd3', kind: 'loop', sides: ['flotilla', 'etcd3'] },
  embedded: { title: 'Embedded', peer: 'classic-level', kind: 'loop', sides: ['embedded', 'level'] },
  open: { title: 'Embedded', peer: 'classic-level', kind: 'start', sides: ['embedded', 'level'] },
  host: { title: 'Embedded', kind: 'start', sides: ['embedded'] },
  script: { title: 'Client', peer: 'etcd3', kind: 'start', sides: ['flotilla', 'etcd3'] },
  command: { title: 'Command', peer: 'etcdctl', kind: 'start', sides: ['flotilla', 'etcd3'] },
  tools: { title: 'Command', peer: "etcd's tools", kind: 'tool', sides: ['flotilla', 'etcd3'] },
};

const counted = (count) => count.toLocaleString('en-US');

/**
 * A row names the `operation` of its family, and the size of its input. `warmUpCalls` is the least number of calls of
 * a loop's warm-up. The rows with many callers come first, because they warm up the code for the others soonest. A row
 * that is `onRequest` runs only if `--rows` names it or its family. `secondsMax` is a goal for a row without a peer.
 */
export function rowsOf(flags) {
  const byFamily = { ...libraryRows(flags), ...adapterRows(), ...embeddedRows(flags), ...commandRows(flags) };
  return Object.keys(families).flatMap((family) =>
    Object.entries(byFamily[family]).map(([name, row]) => ({ name, family, callers: 1, keys: flags.keys, ...row })),
  );
}

const alone = (operation, title, warmUpCalls = 1500) => ({ operation, title, warmUpCalls });
const together = (operation, title, warmUpCalls = 5000) => ({ operation, title, warmUpCalls, callers: manyCallers });

function libraryRows({ keys }) {
  return {
    sessions: {
      'session-32': together('touch', 'get and touch', 10_000),
      session: alone('touch', 'get and touch'),
      'session-save': together('save', 'get and save'),
      'session-large': { ...together('touch', 'get and touch, 20 kB', 1000), bytes: largeBytes, keys: 256 },
    },
    queue: {
      'add-32': together('add', 'add a job', 10_000),
      add: alone('add', 'add a job'),
      'add-large': { ...together('add', 'add a job of 20 kB', 1000), bytes: largeBytes },
      'process-32': together('process', 'run a job'),
      process: alone('process', 'run a job', 500),
    },
    'embedded-queue': { 'process-embedded': together('process', 'run a job') },
    collections: {
      'insert-32': together('insert', 'insert a record'),
      insert: alone('insert', 'insert a record', 1000),
      'insert-many': { ...alone('insertMany', '`insertMany` of 100', 100), size: 100 },
      'records-100': { ...alone('list', 'list 100 records', 1000), size: 100 },
      'records-all': { ...alone('list', `list ${counted(keys)} records`, 10), size: keys },
    },
  };
}

function adapterRows() {
  return {
    keyv: {
      'keyv-set': together('set', 'set', 10_000),
      'keyv-get-many': { ...alone('getMany', '`getMany` of 100', 500), size: 100 },
    },
    limiter: { 'hit-32': together('hit', 'count a request'), hit: alone('hit', 'count a request') },
    level: {
      'level-put': alone('set', 'put'),
      'level-list': { ...alone('list', 'iterate over 100 keys', 1000), size: 100 },
    },
  };
}

function embeddedRows({ keys }) {
  return {
    embedded: {
      'embedded-set-32': together('set', 'set', 10_000),
      'embedded-set': alone('set', 'set'),
      'embedded-get': alone('get', 'get', 20_000),
      'embedded-list': { ...alone('list', 'list 10 keys', 6000), size: 10 },
      'embedded-scan': { ...alone('list', `scan ${counted(keys)} keys`, 20), size: keys },
      'embedded-swap': alone('swap', 'two-key transaction'),
    },
    open: {
      'open-new': { operation: 'open', title: 'open a new directory', keys: 0 },
      'open-full': { operation: 'open', title: `open ${counted(keys)} keys` },
    },
    host: {
      handover: { operation: 'handover', title: 'write while the host closes', secondsMax: 0.3, onRequest: true },
      takeover: { operation: 'takeover', title: 'write after the host is killed', secondsMax: 1.5, onRequest: true },
    },
  };
}

function commandRows({ keys, 'keys-large': keysLarge }) {
  const sizes = { small: keys / 10, large: keysLarge };
  const tools = Object.entries(sizes).flatMap(([size, count]) =>
    ['import', 'export', 'backup', 'restore'].map((operation) => [
      `${operation}-${size}`,
      { operation, title: `\`${operation}\` of ${counted(count)} keys`, keys: count, isLarge: size === 'large' },
    ]),
  );
  return {
    script: { script: { operation: 'script', title: 'a script that connects and sets' } },
    command: {
      get: { operation: 'get', title: '`get`', bytes: 256 },
      'get-large': { operation: 'get', title: '`get` of 1 MB', bytes: 1_000_000 },
    },
    tools: Object.fromEntries(tools),
  };
}
