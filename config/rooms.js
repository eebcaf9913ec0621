/**
 * The rooms: who may import whom. One table, and the lint rule that enforces it. `docs/contributing.md` says why.
 *
 * @typedef {object} Room
 * @property {string[]} values   modules, folders or single files that it may use; it may always use itself
 * @property {string[]} [types]  the same, of which it may import types only
 * @property {string[]} [packages]  packages it may use, `node:` for all of Node's own modules
 */

/** What the pure modules may use of `base/`. */
const pure = ['base/assert', 'base/bytes', 'base/lists'];
/** Open to every module that is not pure. */
const shared = ['base', 'config/config', 'ports'];
const core = ['raft', 'kv', 'replica', 'rpc', ...shared];

/** @type {Record<string, Room>} */
export const rooms = {
  base: { values: [], types: ['base/clock'], packages: ['node:', 'pino'] },
  ports: { values: [], types: ['base', 'core/raft/types', 'core/kv/types'] },
  config: { values: ['base', 'api/member-fields'], packages: ['node:', 'ajv', 'jsonc-parser'] },
  net: { values: shared, packages: ['node:'] },
  rpc: { values: ['core/raft/types', 'core/kv/types', ...shared] },
  raft: { values: pure },
  kv: { values: pure },
  replica: { values: core, packages: ['node:'] },
  storage: {
    values: ['core/raft/types', 'kv', ...shared],
    types: ['server/metrics/ports'],
    packages: ['node:', 'classic-level', '@node-rs/crc32'],
  },
  transport: {
    values: ['core/raft/types', 'core/kv/types', 'net', ...shared],
    packages: ['node:', '@msgpack/msgpack'],
  },
  cluster: { values: ['api/limits', 'api/member-fields', ...core], packages: ['node:'] },
  snapshot: {
    values: core,
    types: ['server/metrics/ports', 'cluster/map', 'server/node/admission/disk-watch'],
    packages: ['node:'],
  },
  scrub: { values: core, types: ['cluster'], packages: ['node:'] },
  service: {
    values: ['api/limits', 'api/session-keys', 'api/ttl', 'cluster', ...core],
    types: ['api/errors', 'backup'],
    packages: ['node:'],
  },
  node: {
    values: ['api/limits', 'storage', 'transport', 'net', 'cluster', 'snapshot', 'scrub', 'service', ...core],
    types: ['server/metrics/ports'],
    packages: ['node:'],
  },
  /** Works on the directory of a stopped node, and runs no replica. */
  recovery: { values: ['raft', 'kv', 'replica', 'rpc', 'storage', 'cluster', ...shared], packages: ['node:'] },
  /** Only parses and renders. Of `core/kv/` it may use the vocabulary of operations, but no codec, and nothing of routing. */
  http: {
    values: ['api', 'backup', 'service', 'core/kv/types', 'core/kv/conditions', 'net', ...shared],
    types: [
      'server/metrics/ports',
      'cluster/admin',
      'cluster/features',
      'cluster/routing/requests',
      'core/kv/changes',
      'kv/commands',
    ],
    packages: ['node:', 'express', 'ajv'],
  },
  /** Other modules count through `server/metrics/ports`. Only this one knows the exposition format. */
  metrics: {
    values: ['api/errors', ...shared],
    types: ['cluster', 'cluster/replica/options', 'network/sockets/certificates'],
    packages: ['node:', 'prom-client'],
  },
  api: { values: shared, types: ['core/kv/types'], packages: ['node:', 'ajv'] },
  /** The key hash is frozen and imports nothing. With it a client finds a key's leader by itself. */
  client: { values: ['api', 'base/key-hash', ...shared], packages: ['node:'] },
  /** Built on the client's public calls. `keyv` is not a dependency, so the adapter for it may not import it. */
  adapters: {
    values: ['client/connect', 'client/flotilla-error', 'api/limits', 'api/ttl'],
    packages: ['node:', 'abstract-level'],
  },
  /** The backup file format, shared by the server and the command line. */
  backup: { values: ['network/rpc/shapes', ...shared], packages: ['node:'] },
  /** The file formats of export and import. Built on the client's public calls. */
  transfer: {
    values: ['backup', 'client/connect', 'api/ttl', ...shared],
    types: ['network/rpc/shapes'],
    packages: ['node:'],
  },
  /** Runs in the browser. */
  'api-viewer': { values: [] },
  /** Runs in the browser, and reaches the node only through the public API. */
  console: { values: ['base/key-hash'], types: ['api/auth-schemas'], packages: ['preact', 'uplot'] },
  history: { values: shared },
  /** Issues certificates. A running node never loads it. */
  pki: {
    values: ['base', 'api/member-fields', 'config/file'],
    packages: ['node:', '@peculiar/x509', 'reflect-metadata'],
  },
  testing: { values: ['client', 'api', 'history', 'pki', ...shared], packages: ['node:'] },
  /** Uses the simulator's random numbers, and reads the peer handshake to learn who dials. */
  chaos: { values: ['testing', 'history', 'testing/sim/random', 'transport', ...shared], packages: ['node:'] },
  cli: {
    values: [
      'backup',
      'client',
      'api',
      'config',
      'network/sockets/dial',
      'testing',
      'history',
      'sim',
      'chaos',
      'recovery',
      'pki',
      'transfer',
      ...shared,
    ],
    packages: ['node:', 'commander'],
  },
  sim: {
    types: ['api/backup/format'],
    values: [
      'api/session-keys',
      'storage',
      'transport',
      'cluster',
      'snapshot',
      'scrub',
      'service',
      'node',
      'history',
      ...core,
    ],
    packages: ['node:'],
  },
  /** Passes the code that runs a node to the command line, which does not import it. */
  main: { values: ['cli', 'node', 'http', 'metrics', 'network/sockets/certificates', ...shared], packages: ['node:'] },
  /** The launcher runs before anything is built. */
  flotilla: { values: [], packages: ['node:'] },
};

/** Rooms without I/O, clock, chance or waiting: the simulator relies on it, and so does every replica agreeing. */
export const pureRooms = ['raft', 'kv'];

/** @type {import('eslint').Rule.RuleModule} */
export const roomsRule = {
  meta: {
    type: 'problem',
    schema: [],
    messages: {
      room: 'The room "{{from}}" may not import "{{to}}" (config/rooms.js).',
      typesOnly: 'The room "{{from}}" may import only types of "{{to}}": write "import type" (config/rooms.js).',
      package: 'The room "{{from}}" may not use the package "{{to}}" (config/rooms.js).',
      unknown: 'The room "{{from}}" is not in the table (config/rooms.js).',
    },
  },
  create(context) {
    const from = place(context.filename);
    if (from === undefined) return {};
    const room = rooms[from.room];
    /** @param {any} node @param {any} source @param {boolean} typesOnly */
    const check = (node, source, typesOnly) => {
      if (source?.type !== 'Literal' || typeof source.value !== 'string') return;
      const verdict = judge(from, room, context.filename, source.value, typesOnly);
      if (verdict !== undefined) context.report({ node, ...verdict });
    };
    return {
      ImportDeclaration: (node) => check(node, node.source, onlyTypes(node, node.specifiers, 'importKind')),
      ExportNamedDeclaration: (node) => check(node, node.source, onlyTypes(node, node.specifiers, 'exportKind')),
      ExportAllDeclaration: (node) => check(node, node.source, /** @type {any} */ (node).exportKind === 'type'),
      ImportExpression: (node) => check(node, node.source, false),
      TSImportType: (/** @type {any} */ node) => check(node, node.source ?? node.argument?.literal, true),
    };
  },
};

/** @param {any} node @param {any[]} specifiers @param {'importKind' | 'exportKind'} kind */
function onlyTypes(node, specifiers, kind) {
  return (
    node[kind] === 'type' || (specifiers.length > 0 && specifiers.every((specifier) => specifier[kind] === 'type'))
  );
}

/**
 * @param {{ room: string, path: string }} from @param {Room | undefined} room
 * @param {string} filename @param {string} source @param {boolean} typesOnly
 */
function judge(from, room, filename, source, typesOnly) {
  if (room === undefined) return { messageId: 'unknown', data: { from: from.room } };
  if (!source.startsWith('.')) {
    const name = source.startsWith('node:') ? 'node:' : source.replace(/^(@[^/]+\/[^/]+|[^/]+).*$/, '$1');
    if (room.packages?.includes(name)) return undefined;
    return { messageId: 'package', data: { from: from.room, to: source } };
  }
  const to = place(new URL(source, `file://${filename}`).pathname);
  const data = { from: from.room, to: to === undefined ? source : to.path };
  if (to === undefined) return { messageId: 'room', data };
  const covers = (/** @type {string} */ entry) => `${to.path}/`.startsWith(`${entry}/`);
  if (to.room === from.room || room.values.some(covers)) return undefined;
  if (!room.types?.some(covers)) return { messageId: 'room', data };
  return typesOnly ? undefined : { messageId: 'typesOnly', data };
}

/** Where in `src/` a file lies: its room, and its path without the ending. @param {string} filename */
function place(filename) {
  const path = /\/src\/(.+?)\.(?:tsx?|js)$/.exec(filename)?.[1];
  return path === undefined ? undefined : { room: path.split('/')[0] ?? '', path };
}
