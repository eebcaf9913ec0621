/** All settings of a node: the top-level ones, and the sections declared in `sections/`. */
import { upperSnakeCase } from '../base/variable-name.ts';
import {
  boolean,
  isSection,
  oneOf,
  section,
  setting,
  type Declaration,
  type Format,
  type Section,
} from './declaration.ts';
import { httpUrl, labels, name } from './formats.ts';
import { auth } from './sections/auth.ts';
import { backup } from './sections/backup.ts';
import { bootstrap } from './sections/bootstrap.ts';
import { cors } from './sections/cors.ts';
import { http } from './sections/http.ts';
import { limits } from './sections/limits.ts';
import { metrics } from './sections/metrics.ts';
import { peer } from './sections/peer.ts';
import { placement } from './sections/placement.ts';
import { raft } from './sections/raft.ts';
import { scrub } from './sections/scrub.ts';
import { snapshots } from './sections/snapshots.ts';
import { state } from './sections/state.ts';
import { storage } from './sections/storage.ts';
import { tls } from './sections/tls.ts';
import { transport } from './sections/transport.ts';
import { watch } from './sections/watch.ts';

const directory: Format = {
  reads: 'path',
  rangeText: 'directory',
  expected: 'a directory',
  check: { type: 'string', minLength: 1, maxLength: 4096 },
};
const memberUrls: Format = {
  reads: 'list',
  rangeText: 'URLs',
  expected: 'a list of member URLs, like ["http://127.0.0.1:7001"]',
  check: { type: 'array', maxItems: 64, items: httpUrl.check },
};

export const configSchema = section('The settings of a node.', {
  nodeId: setting(name, {
    defaultText: '`n1` in a single-node store',
    required: true,
    public: true,
    description: 'Name of this node, unique in the cluster.',
  }),
  clusterName: setting(name, {
    default: 'dev',
    public: true,
    description: 'Name of the cluster. A data directory or joining node with another name is rejected.',
  }),
  dataDir: setting(directory, {
    defaultText: '`data/<nodeId>` in a quick start',
    required: true,
    public: true,
    description:
      'Directory for the data, relative to the working directory. In a configuration file, a leading `${configDir}` ' +
      "stands for that file's directory.",
  }),
  http,
  peer,
  labels: setting<Readonly<Record<string, string>>>(labels, {
    default: {},
    public: true,
    description:
      'Location of this node. Replicas are spread over different `zone` and `host` values where possible. ' +
      'A [change](../operations/cluster.md#change-labels) applies after a restart.',
  }),
  applyLabels: boolean({
    default: false,
    public: true,
    description: 'Applies `labels` even if they already differed from the recorded ones at an upgrade.',
  }),
  bootstrap,
  join: setting<readonly string[]>(memberUrls, {
    defaultText: 'none',
    public: true,
    description:
      'Members of an existing cluster. With an empty list, a node without data waits for an operator: for ' +
      '`flotilla bootstrap` if it has a `bootstrap` section, and otherwise for `flotilla node add`.',
  }),
  tls,
  auth,
  cors,
  insecure: boolean({
    default: false,
    public: true,
    description: 'Allows binding beyond loopback without TLS and tokens. Use it only on a trusted network.',
  }),
  routing: oneOf(['redirect', 'forward'], {
    default: 'forward',
    public: true,
    description:
      'Whether a request for a partition led elsewhere is forwarded or redirected (307). A request can override it.',
  }),
  raft,
  state,
  snapshots,
  placement,
  scrub,
  backup,
  storage,
  transport,
  limits,
  watch,
  metrics,
  logLevel: oneOf(['debug', 'info', 'warn', 'error'], {
    default: 'info',
    public: true,
    description: 'Lowest severity that is logged.',
  }),
});

/** Every setting by its dotted path, in the order of declaration. */
export const configKeys: ReadonlyMap<string, Declaration> = new Map(declarations(configSchema, ''));

function declarations({ properties }: Section, prefix: string): [string, Declaration][] {
  return Object.entries(properties).flatMap(([key, child]): [string, Declaration][] =>
    isSection(child) ? declarations(child, `${prefix}${key}.`) : [[`${prefix}${key}`, child]],
  );
}

/** `raft.tickMs` is `FLOTILLA_RAFT_TICK_MS`. */
export function environmentName(path: string): string {
  return `FLOTILLA_${upperSnakeCase(path)}`;
}
