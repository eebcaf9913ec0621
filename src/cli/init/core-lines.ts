/** The lines in which `flotilla init --cores` says how many nodes suit each server. They change no file. */
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { countsByHost } from '../../topology/hosts.ts';
import {
  advisedNodesPerHost,
  coresPerNode,
  needsOfANode,
  nodesThatFit,
  partitionsPerNode,
} from '../../topology/node-sizing.ts';
import { shellQuote } from '../../base/platform.ts';
import { hostLabel } from '../../network/pki/node-list.ts';
import { SetupError } from '../../network/pki/setup-error.ts';
import { commandName } from '../installation.ts';
import { countOf } from '../terminal/report.ts';
import { defaultClusterName } from './commands.ts';
import { initialMembersMax, layoutOf, type InitOptions, type Layout } from './layout.ts';

/** `created` is the layout of `options`. */
export function coreLines(options: InitOptions, created: Layout): string[] {
  const { cores, nodesPerHost = 1 } = options;
  if (cores === undefined) return [];
  const [present = 1] = countsByHost(created.nodes.map(hostLabel));
  // A count between the advised one and the most that fit is the operator's choice.
  const suitable = Math.max(advisedNodesPerHost(cores), Math.min(present, nodesThatFit(cores)));
  const has = suitable === present ? 'as in this cluster' : `and this cluster has ${present}`;
  const summary =
    `A busy node uses about ${coresPerNode} cores. ` +
    `A server with ${countOf(cores, 'core')} suits ${countOf(suitable, 'node')}, ${has}.`;
  // The flag repeats each entry of --nodes, and several entries may name one host.
  const entries = options.nodes.length;
  const wanted = Math.min(Math.floor((suitable * nodesPerHost) / present), Math.floor(initialMembersMax / entries));
  const suggested = Math.max(wanted, Math.ceil(created.replicationFactor / entries));
  if (suggested === nodesPerHost) return ['', summary];
  const copies = suggested > wanted ? [`Its ${created.replicationFactor} copies need more nodes than that.`] : [];
  return ['', summary, ...copies, ...suggestion(options, created, suggested)];
}

function suggestion(given: InitOptions, created: Layout, nodesPerHost: number): string[] {
  const partitionsMin = partitionsPerNode * given.nodes.length * nodesPerHost;
  const isMore = nodesPerHost > (given.nodesPerHost ?? 1);
  // The advice is for heavy load, under which `auto` would have to make all these splits first.
  const raisesPartitions = isMore && (created.partitions === 'auto' || created.partitions < partitionsMin);
  const options = {
    ...given,
    nodesPerHost,
    out: unusedDirectory(given.out, nodesPerHost),
    partitions: raisesPartitions ? partitionsMin : given.partitions,
  };
  let layout: Layout;
  try {
    layout = layoutOf(options);
  } catch (error) {
    if (!(error instanceof SetupError)) throw error;
    return [`To use --nodes-per-host ${nodesPerHost}, first change --nodes: ${error.message}`];
  }
  // The default factor depends on the number of nodes, and advice on cores must not change the number of copies.
  const { replicationFactor } = created;
  const namesFactor = given.replicationFactor !== undefined || layout.replicationFactor !== replicationFactor;
  const command = commandFor({ ...options, ...(namesFactor && { replicationFactor: String(replicationFactor) }) });
  const instead = 'create this cluster instead, and discard the one above:';
  if (!isMore) return [`Nodes that compete for cores delay each other. To run fewer, ${instead}`, '', `  ${command}`];
  const isTogether = created.nodes.length > 1 && created.leaders === 'together';
  const insteadOfGiven = raisesPartitions ? ` instead of ${created.partitions}` : '';
  const where = given.leaderZones === undefined ? '' : ' within --leader-zones';
  return [
    ...(isTogether ? ['In this cluster one node leads every partition, so all leader work shares one core.'] : []),
    `If you expect heavy load on many keys, ${instead}`,
    '',
    `  ${command}`,
    '',
    `It has ${layout.partitions} partitions${insteadOfGiven}, with their leaders spread${where}.`,
    `Each node needs ${needsOfANode}.`,
    'More nodes do not speed up one hot key, and they make listings and transactions cost more.',
  ];
}

/** `init` overwrites nothing, so the suggested command needs a directory of its own. */
function unusedDirectory(out: string, nodesPerHost: number): string {
  const name = basename(out);
  const stem = ['', '.', '..'].includes(name) ? join(out, 'cluster') : join(dirname(out), name);
  let directory = `${stem}-x${nodesPerHost}`;
  for (let attempt = 2; existsSync(directory); attempt++) directory = `${stem}-x${nodesPerHost}-${attempt}`;
  return directory;
}

function commandFor(options: InitOptions): string {
  // The type fails to compile if a new option of `init` is missing here.
  const values: Record<Exclude<keyof InitOptions, 'cores'>, string | number | undefined> = {
    nodes: options.nodes.join(','),
    nodesPerHost: options.nodesPerHost,
    partitions: options.partitions,
    replicationFactor: options.replicationFactor,
    clusterName: options.clusterName === defaultClusterName ? undefined : options.clusterName,
    leaderZones: options.leaderZones?.join(','),
    altNames: options.altNames?.join(',') || undefined,
    days: options.days,
    out: options.out,
  };
  const flags = Object.entries(values).flatMap(([name, value]) =>
    value === undefined ? [] : `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()} ${shellQuote(String(value))}`,
  );
  return `${commandName()} init ${flags.join(' ')}`;
}
