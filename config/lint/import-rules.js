/**
 * What each part of `src/` may import, and the lint rule that enforces it. `docs/internals/contributing.md` gives the
 * reasons. An import must pass every table: the layers, those within a folder, and the finer rules of the modules.
 */

/** From the bottom up. A folder imports only itself and the folders of lower layers. */
const layers = [
  ['base'],
  ['core', 'topology'],
  ['api'],
  ['client', 'config'],
  ['libraries'],
  ['storage', 'network', 'console', 'archive'],
  ['cluster'],
  ['server'],
  ['testing', 'embedded'],
  ['cli'],
  ['main', 'flotilla'],
  ['command'],
];

/** The files and folders of `client/`, by the same rule. `options` is both a file and a folder. */
const clientLayers = [
  ['flotilla-error', 'library-hooks', 'limits'],
  ['abort', 'held-source', 'options'],
  ['typed-results'],
  ['arguments'],
  // The transport.
  ['http'],
  ['routing'],
  // One call with its retries, the requests on keys, and their sharing between concurrent calls.
  ['calls'],
  ['keys'],
  ['batching'],
  // The features.
  ['transactions', 'watch'],
  ['admin', 'leases'],
  ['connection'],
  ['snapshot'],
  ['store'],
  ['connect'],
];

/** The folders of `cluster/`, by the same rule. */
const clusterLayers = [
  ['scheduler', 'stamps', 'placement'],
  // One group on this node, and the description of all groups.
  ['replica', 'map', 'planner'],
  // Between nodes.
  ['routing', 'snapshot', 'scrub', 'fitness'],
  // The records of the metadata group, and what builds on them.
  ['metadata'],
  ['features', 'addresses'],
  ['admin', 'bootstrap'],
  ['auth', 'split'],
  ['controller'],
  // Runs all of the above for the replicas of one node.
  ['host'],
];

const libraryLayers = [['common'], ['adapters', 'import-export', 'collections', 'queue']];

const innerLayers = { client: clientLayers, libraries: libraryLayers, cluster: clusterLayers };

/**
 * A module is a folder without the modules nested in it. Its lists name other modules, or folders and files in them.
 * @typedef {object} Module
 * @property {string[]} values What it may import, besides its own files.
 * @property {string[]} [types] What it may import types from.
 * @property {string[]} [packages] `node:` stands for all of Node's built-in modules.
 */

const pure = ['base/assert', 'base/bytes', 'base/lists'];
const shared = ['base', 'core/ports', 'core/kv/key-hash', 'core/feature-levels', 'topology', 'config/config'];
const library = [
  'client/abort',
  'client/limits',
  'client/keys/json-text',
  'client/flotilla-error',
  'client/library-hooks',
  'client/arguments/option-checker',
  'api/ttl',
  'base',
];
const consensus = [
  'core/raft',
  'core/kv',
  'cluster/replica',
  'cluster/scheduler',
  'cluster/stamps',
  'network/rpc',
  ...shared,
];
const nodeParts = [
  'storage',
  'network/transport',
  'cluster',
  'cluster/host',
  'cluster/snapshot',
  'cluster/scrub',
  'server/service',
];

/** @type {Record<string, Module>} */
const modules = {
  base: { values: [], packages: ['node:', 'pino', '@node-rs/crc32'] },

  topology: { values: ['base'] },

  /** The state machine may not know the feature level, which replicas learn at different times. */
  'core/feature-levels': { values: [] },
  'core/raft': { values: pure },
  'core/kv': { values: pure },
  'core/ports': { values: [], types: ['base', 'core/raft/types', 'core/kv/types', 'core/kv/key-reads'] },

  api: { values: shared, types: ['core/kv/types', 'core/kv/revision'], packages: ['node:', 'ajv'] },
  'api/backup': { values: shared, packages: ['node:'] },

  client: { values: ['api', ...shared], packages: ['node:'] },
  /** Uses the client's public calls. `keyv` is not a dependency, so its adapter may not import it. */
  'libraries/adapters': {
    values: [
      'libraries/common/at-instant',
      'libraries/common/conditional-set',
      'libraries/common/latest',
      'client/connect',
      'client/flotilla-error',
      'client/keys/held-snapshot',
      'client/keys/json-text',
      'client/library-hooks',
      'api/limits',
      'api/ttl',
      'base/bytes',
      'base/real-timers',
      'base/event-loop-turns',
    ],
    packages: ['node:', 'abstract-level', 'express-session'],
  },
  /** What collections and queues share. */
  'libraries/common': { values: library, types: ['client'], packages: ['node:'] },
  /** These two reach the cluster only through the public calls of the store that they are given. */
  'libraries/collections': {
    values: ['libraries/common', 'api/limits', ...library],
    types: ['client'],
    packages: ['node:'],
  },
  'libraries/queue': {
    values: ['libraries/common', 'client/arguments/seconds', 'client/leases/lease-signal', 'api/limits', ...library],
    types: ['client'],
    packages: ['node:', 'croner', '@noble/hashes'],
  },
  'libraries/import-export': {
    values: ['api/backup', 'client/connect', 'client/library-hooks', 'api/limits', 'api/ttl', ...shared],
    packages: ['node:'],
  },
  /** Runs in the browser, and reaches the node only through the public API. It runs the queue's own transitions. */
  console: {
    values: [
      'api/texts',
      'topology',
      'base/errors',
      'core/kv/key-hash',
      'api/limits',
      'api/scan-limit',
      'libraries/queue/jobs',
      'client/flotilla-error',
      'libraries/common/errors',
    ],
    types: ['api'],
    packages: [
      'preact',
      'uplot',
      'diff',
      'filesize',
      'jsonc-parser',
      '@lezer/highlight',
      ...['commands', 'lang-json', 'language', 'state', 'view'].map((name) => `@codemirror/${name}`),
    ],
  },
  'console/api-viewer': { values: ['console/session/sign-outs'] },
  /** Reaches the cluster only through the store that it is given. */
  archive: {
    values: [
      'api/backup',
      'libraries/common',
      'client/held-source',
      'client/arguments/seconds',
      'api/limits',
      ...library,
    ],
    types: ['client'],
    packages: ['node:', 'classic-level', '@aws-sdk/client-s3'],
  },
  config: {
    values: ['api/tokens', 'api/url-scheme', 'topology', 'base', 'api/member-fields', 'api/ttl'],
    packages: ['node:', 'ajv', 'jsonc-parser'],
  },

  storage: {
    values: ['core/raft/types', 'core/kv', ...shared],
    packages: ['node:', 'classic-level', '@node-rs/crc32', 'snappyjs'],
  },
  'network/sockets': { values: shared, packages: ['node:'] },
  'network/transport': {
    values: ['core/raft/types', 'core/kv/types', 'api/member-fields', 'network/sockets', ...shared],
    packages: ['node:', '@msgpack/msgpack'],
  },
  'network/rpc': { values: ['core/raft/types', 'core/kv/types', ...shared], packages: ['valibot'] },
  /** Issues certificates. A running node never loads it. */
  'network/pki': {
    values: ['api/tokens', 'network/sockets/certificate-trust', 'topology', 'base', 'api/member-fields', 'config/file'],
    types: ['config/config'],
    packages: ['node:', '@peculiar/x509', 'reflect-metadata'],
  },

  cluster: {
    values: [
      'api/texts',
      'api/tokens',
      'api/url-scheme',
      'network/transport/oldest-peer',
      'network/transport/removal-notice',
      'api/limits',
      'api/member-fields',
      'cluster/snapshot/copy-size',
      'cluster/snapshot/node-space',
      ...consensus,
    ],
    types: ['api/schemas'],
    packages: ['node:', 'valibot'],
  },
  'cluster/host': {
    values: ['cluster', 'cluster/snapshot', 'cluster/scrub', 'storage/corruption', ...consensus],
    packages: ['valibot'],
  },
  /** Knows neither replicas nor peers, so it cannot wait for them. */
  'cluster/scheduler': { values: ['core/kv/command', ...shared] },
  'cluster/replica': { values: consensus, packages: ['node:'] },
  'cluster/snapshot': { values: consensus, types: ['cluster/map'], packages: ['node:', 'valibot'] },
  'cluster/scrub': { values: consensus, types: ['cluster'], packages: ['node:', 'valibot'] },

  'server/service': {
    values: [
      'api/quote-key',
      'api/tokens',
      'api/watch-cursor',
      'api/limits',
      'api/backup/elapsed-time',
      'api/backup/position',
      'api/session-keys',
      'api/ttl',
      'cluster',
      ...consensus,
    ],
    types: ['api/errors', 'api/backup'],
    packages: ['node:', 'valibot'],
  },
  'server/node': {
    values: ['api/tokens', 'api/url-scheme', 'api/limits', 'network/sockets', ...nodeParts, ...consensus],
    types: ['server/metrics/ports'],
    packages: ['node:', 'valibot'],
  },
  /** Works on the directory of a stopped node, and runs no replica. */
  'server/recovery': { values: ['storage', 'cluster', ...consensus], packages: ['node:'] },
  /** Only parses and renders. It may use the types of operations, but no codec and no routing. */
  'server/http': {
    values: [
      'network/transport/removal-notice',
      'api',
      'api/backup',
      'server/service',
      'cluster/scheduler',
      'core/kv/types',
      'core/kv/conditions',
      'network/sockets',
      ...shared,
    ],
    types: [
      'server/metrics/ports',
      'cluster/admin',
      'cluster/features',
      'cluster/replica/outcomes',
      'cluster/routing/requests',
      'core/kv/changes',
      'core/kv/commands',
      'core/kv/revision',
    ],
    packages: ['node:', 'express', 'ajv', 'content-type'],
  },
  /** Other modules count through ports. Only this one knows the exposition format. */
  'server/metrics': {
    values: ['api/errors', ...shared],
    types: ['cluster/scheduler', 'cluster', 'cluster/host', 'cluster/replica/options', 'network/sockets/certificates'],
    packages: ['node:', 'prom-client'],
  },

  testing: { values: ['client', 'api', 'network/pki', ...shared], packages: ['node:'] },

  cli: {
    values: [
      'network/sockets/certificate-trust',
      'network/transport/oldest-peer',
      'network/transport/removal-notice',
      'storage/directory/duplicate-cluster',
      ...['api', 'api/backup', 'client', 'libraries/import-export', 'config', 'network/sockets/dial', 'network/pki'],
      ...['libraries/queue', 'libraries/common/arguments', 'archive'],
      // `init` computes the bootstrap placement, to say which failures it survives.
      'cluster/map/partition-map',
      // `doctor` estimates the size of a copy as the controller does.
      'cluster/snapshot/copy-size',
      ...['embedded/tool', 'server/recovery', 'testing', ...shared],
    ],
    packages: ['node:', 'commander', 'filesize', 'get-east-asian-width', 'jsonc-parser', 'yaml'],
  },
  /** Passes the code that runs a node to the command line, which does not import it. */
  main: {
    values: [
      'network/transport/removal-notice',
      'storage/directory/duplicate-cluster',
      'cli',
      'server/node',
      'server/http',
      'server/metrics',
      'network/sockets/certificates',
      ...shared,
    ],
    packages: ['node:'],
  },
  /** Like `main`, it combines a node with its HTTP server. */
  embedded: {
    values: [
      'api/texts',
      ...['api/limits', 'client', 'config', 'network/sockets/unix', 'storage'],
      ...['server/node', 'server/http', 'server/metrics', 'server/service', ...shared],
    ],
    packages: ['node:'],
  },
  /** It names the packages that the node's script requires. */
  'embedded/launcher': {
    values: [],
    types: ['embedded/worker'],
    packages: ['node:', '@node-rs/crc32', 'classic-level', 'pino'],
  },
  /** The launcher runs before anything is built. */
  flotilla: { values: [], packages: ['node:'] },
  command: { values: ['flotilla'], packages: ['node:'] },
};

export const importsRule = {
  create(context) {
    const from = sourcePath(context.filename);
    if (from === undefined) return {};
    const check = (node, source, typesOnly) => {
      if (source?.type !== 'Literal' || typeof source.value !== 'string') return;
      const problem = importProblem(from, source.value, typesOnly);
      if (problem !== undefined) context.report({ node, message: `${problem} (config/lint/import-rules.js).` });
    };
    return {
      ImportDeclaration: (node) => check(node, node.source, importsOnlyTypes(node)),
      ExportNamedDeclaration: (node) => check(node, node.source, importsOnlyTypes(node)),
      ExportAllDeclaration: (node) => check(node, node.source, node.exportKind === 'type'),
      ImportExpression: (node) => check(node, node.source, false),
      TSImportType: (node) => check(node, node.source, true),
    };
  },
};

export function importsOnlyTypes(node) {
  const isType = ({ importKind, exportKind }) => (importKind ?? exportKind) === 'type';
  return isType(node) || (node.specifiers?.length > 0 && node.specifiers.every(isType));
}

function importProblem(from, source, typesOnly) {
  const name = moduleOf(from);
  if (name === undefined) return `"${from}" belongs to no module`;
  const { values, types = [], packages = [] } = modules[name];
  if (!source.startsWith('.')) {
    const packageName = source.startsWith('node:') ? 'node:' : source.replace(/^(@[^/]+\/[^/]+|[^/]+).*$/, '$1');
    return packages.includes(packageName) ? undefined : `"${name}" may not use the package "${source}"`;
  }
  const to = sourcePath(new URL(source, `file:///src/${from}`).pathname);
  if (to === undefined) return `"${name}" may not import "${source}"`;
  if (folderOf(to) !== folderOf(from) && layerOf(to) >= layerOf(from)) {
    return `"${folderOf(from)}" may not import "${folderOf(to)}", which is not in a lower layer`;
  }
  const innerProblem = folderOf(to) === folderOf(from) ? innerLayerProblem(from, to) : undefined;
  if (innerProblem !== undefined) return innerProblem;
  const covers = (entry) => isWithin(to, entry) && moduleOf(entry) === moduleOf(to);
  if (moduleOf(to) === name || values.some(covers)) return undefined;
  if (!types.some(covers)) return `"${name}" may not import "${to}"`;
  return typesOnly ? undefined : `"${name}" may import only types from "${to}": write "import type"`;
}

function innerLayerProblem(from, to) {
  const folder = folderOf(from);
  const table = innerLayers[folder];
  if (table === undefined) return undefined;
  const [importer, imported] = [from, to].map((path) => path.split('/')[1]);
  const [upper, lower] = [importer, imported].map((part) => table.findIndex((parts) => parts.includes(part)));
  if (upper === -1 || lower === -1) return `"${folder}/${upper === -1 ? importer : imported}" belongs to no layer`;
  if (importer === imported || lower < upper) return undefined;
  return `"${folder}/${importer}" may not import "${folder}/${imported}", which is not in a lower layer`;
}

/** The path below `src/` without the extension. */
export function sourcePath(filename) {
  return /.*\/src\/(.+)\.(?:tsx?|js)$/.exec(filename.replaceAll('\\', '/'))?.[1];
}

function isWithin(path, folder) {
  return `${path}/`.startsWith(`${folder}/`);
}

function moduleOf(path) {
  return [3, 2, 1].map((depth) => path.split('/', depth).join('/')).find((name) => Object.hasOwn(modules, name));
}

function folderOf(path) {
  return path.split('/')[0];
}

function layerOf(path) {
  return layers.findIndex((folders) => folders.includes(folderOf(path)));
}
