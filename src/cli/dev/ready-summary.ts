/** The summary that `flotilla dev` prints once its cluster is ready. */
import { killCommand } from '../../base/platform.ts';
import { initialFactor } from '../../topology/replication.ts';
import { shortPath } from '../terminal/report.ts';
import { table } from '../terminal/table.ts';
import { version } from '../../base/version.ts';
import type { Config } from '../../config/config.ts';
import type { HttpClient } from '../../testing/http.ts';
import type { NodeProcess } from '../../testing/node-process.ts';

/** Tells the polling of `flotilla dev` from an application's calls in `flotilla top`. */
const named = { headers: { 'Flotilla-Client': 'flotilla-dev' } };

export interface DevNode {
  readonly config: Config;
  readonly configFile: string;
  readonly logFile: string;
  readonly process: NodeProcess;
}

export interface ReadySummaryOptions {
  readonly nodes: readonly DevNode[];
  readonly client: HttpClient;
  readonly leaders: Leaders;
  /** The time from starting the processes until every partition has served a read. */
  readonly tookMs: number;
  /** The partitions and their leaders are then unknown. */
  readonly needsToken: boolean;
}

/** The leader of each partition, or null if it is unknown. */
export type Leaders = ReadonlyMap<number, string | null>;

export async function readySummary(options: ReadySummaryOptions): Promise<string> {
  const { nodes, client, leaders, tookMs, needsToken } = options;
  const [first] = nodes;
  const bootstrap = first?.config.bootstrap;
  if (first === undefined || bootstrap === undefined) return '';
  const leads = new Map<string | null, number>();
  for (const leader of leaders.values()) leads.set(leader, (leads.get(leader) ?? 0) + 1);
  const others = (await otherNodes({ client, nodes, asked: first })) ?? [];
  const headings = ['node', 'process', 'page/API', 'data', 'log', 'leads'];
  const rows = nodes.map(({ config, logFile, process: { pid } }) => [
    config.nodeId,
    String(pid),
    config.http.advertise,
    shortPath(config.dataDir),
    shortPath(logFile),
    needsToken ? '-' : String(leads.get(config.nodeId) ?? 0),
  ]);
  const [most] = nodes.toSorted((a, b) => (leads.get(b.config.nodeId) ?? 0) - (leads.get(a.config.nodeId) ?? 0));
  const count = (number: number, word: string): string => `${number} ${word}${number === 1 ? '' : 's'}`;
  const shape = `${count(nodes.length, 'node')}, ${count(leaders.size || 1, 'partition')}${bootstrap.partitions === 'auto' ? ' (auto)' : ''}, ${count(initialFactor(bootstrap), 'replica')} each`;
  const state = needsToken
    ? `${count(nodes.length, 'node')} ready. The cluster requires a token, so its leaders are not shown.`
    : `${shape}. All partitions ready in ${(tookMs / 1000).toFixed(1)} s.`;
  const curl = needsToken ? 'curl -H "Authorization: Bearer $FLOTILLA_TOKEN"' : 'curl';
  return [
    '',
    `Flotilla ${version()}: ${state}`,
    '',
    ...table([headings, ...rows], '   ').map((row) => `  ${row}`),
    ...others
      .filter(({ state }) => state !== 'removed')
      .map(
        ({ nodeId, http, state }) => `  ${nodeId} joined later and is ${state}; it must be started separately: ${http}`,
      ),
    '',
    `  page    ${first.config.http.advertise}/`,
    `  API     ${first.config.http.advertise}/v1/kv/{key}, from any node`,
    `  write   ${curl} -X PUT ${address(nodes[1] ?? first)}/v1/kv/hello -d world`,
    `  read    ${curl} ${address(nodes[2] ?? first)}/v1/kv/hello`,
    ...(most === undefined || nodes.length === 1 || needsToken
      ? []
      : [
          `  kill    ${killCommand(most.process.pid)}   (${most.config.nodeId} leads ${count(leads.get(most.config.nodeId) ?? 0, 'partition')})`,
        ]),
    '  stop    Ctrl-C',
    '',
    '',
  ].join('\n');
}

/** The short form, for a command line. */
function address(node: DevNode): string {
  return `localhost:${node.config.http.port}`;
}

/** Whether the user has enabled authentication. `flotilla dev` has no token, and can then see only the processes. */
export async function requiresToken(client: HttpClient, url: string): Promise<boolean> {
  const response = await client.request('GET', `${url}/v1/cluster`, named).catch(() => undefined);
  return response?.status === 401;
}

/** The leaders according to the node at `url`. Undefined if it does not respond. */
export async function leadersAt(client: HttpClient, url: string): Promise<Leaders | undefined> {
  const response = await client.request('GET', `${url}/v1/cluster/partitions`, named).catch(() => undefined);
  if (response?.status !== 200) return undefined;
  const partitions = response.json() as readonly { readonly id: number; readonly leader: string | null }[];
  return new Map(partitions.map(({ id, leader }) => [id, leader]));
}

export interface OtherNode {
  readonly nodeId: string;
  readonly http: string;
  readonly state: string;
}

/** The members that this command did not start, including removed ones. Undefined if `asked` does not respond. */
export async function otherNodes({
  client,
  nodes,
  asked,
}: {
  readonly client: HttpClient;
  readonly nodes: readonly DevNode[];
  readonly asked: DevNode;
}): Promise<readonly OtherNode[] | undefined> {
  const response = await client
    .request('GET', `${asked.config.http.advertise}/v1/cluster`, named)
    .catch(() => undefined);
  if (response?.status !== 200) return undefined;
  const members = (response.json() as { readonly nodes: readonly OtherNode[] }).nodes;
  const own = new Set<string>(nodes.map(({ config }) => config.nodeId));
  return members.filter(({ nodeId }) => !own.has(nodeId));
}
