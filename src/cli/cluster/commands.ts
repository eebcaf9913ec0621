/** The commands that manage a cluster: its members, partitions, replica moves and upgrades. */
import { Argument, InvalidArgumentError, Option, type Command } from 'commander';
import { eventsDefault, eventsMax } from '../../api/limits.ts';
import { isReplicationFactor, partitionsMax } from '../../topology/replication.ts';
import type { RevokeFlags } from './certificates-run.ts';
import type { DrainFlags } from './drain-run.ts';
import { clientCommand } from '../keys/commands.ts';
import type { ClientFlags } from '../session/session.ts';
import { partitionCount } from './partition-count.ts';
import type { AddFlags, ChangeFlags, EventsFlags, HistoryFlags, OperationsFlags } from './run.ts';
import type { ReplicasFlags } from './replicas-run.ts';
import type { SplitFlags } from './split-run.ts';
import type { StopFlags } from './stop-run.ts';

export function addClusterCommands(program: Command): void {
  const node = program.command('node').description('list, add and remove cluster members');
  addNodeList(node);
  addNodeAdd(node);
  addNodeDrain(node);
  addNodeReadmit(node);
  addNodePrepareStop(node);
  const partition = program.command('partition').description('list and split partitions, and transfer leadership');
  addPartitionList(partition);
  addPartitionTransfer(partition);
  addPartitionSplit(partition);
  addPartitionCount(partition);
  addPartitionAuto(partition);
  addPartitionCancel(partition);
  addRebalance(program);
  addReplicas(program);
  addOperations(program);
  addEvents(program);
  addHistory(program);
  const upgrade = program.command('upgrade').description('inspect and finalize a rolling upgrade');
  addUpgradeStatus(upgrade);
  addUpgradeFinalize(upgrade);
}

/** The subcommands of `cert` that act on a running cluster. */
export function addRevocationCommands(cert: Command): void {
  clientCommand(cert, 'ls')
    .description('list the serial numbers of the certificates in use, and of the revoked ones')
    .action(async (flags: ClientFlags) => {
      const { runCertificateList } = await import('./certificates-run.ts');
      await runCertificateList(flags);
    });
  clientCommand(cert, 'revoke')
    .description('make the members close and refuse peer connections that use a node certificate')
    .argument('<certificate>', 'a certificate file, or a serial number')
    .option('--force', 'revoke it even if a partition loses its majority')
    .addOption(dryRunOption())
    .action(async (certificate: string, flags: RevokeFlags) => {
      const { runCertificateRevoke } = await import('./certificates-run.ts');
      await runCertificateRevoke(certificate, flags);
    });
}

function addNodeList(node: Command): void {
  clientCommand(node, 'ls')
    .description('list the nodes')
    .action(async (flags: ClientFlags) => {
      const { runNodeList } = await import('./run.ts');
      await runNodeList(flags);
    });
}

function addNodeAdd(node: Command): void {
  clientCommand(node, 'add')
    .description('add a node, start moving replicas to it, and print the plan')
    .argument('<nodeId>')
    .requiredOption('--http <url>', 'client URL of the node, like http://10.0.0.4:7001')
    .requiredOption('--peer <host:port>', 'peer address of the node, like 10.0.0.4:7101')
    .addOption(labelOption())
    .option('--weight <number>', 'share of replicas relative to other nodes, up to 1000 (default: 1)', weightNumber)
    .addOption(dryRunOption())
    .action(async (nodeId: string, flags: AddFlags) => {
      const { runNodeAdd } = await import('./run.ts');
      await runNodeAdd(nodeId, flags);
    });
}

function addNodeDrain(node: Command): void {
  clientCommand(node, 'drain')
    .alias('remove')
    .description('move all replicas off a node, then remove it from the cluster; prints the plan')
    .argument('<nodeId>')
    .argument('[others...]', 'further nodes')
    .addOption(dryRunOption())
    .addOption(new Option('--wait', 'return once the node is removed, and say what blocks that').conflicts('dryRun'))
    .addOption(new Option('--cancel', 'cancel the drain instead, so that the node stays').conflicts('wait'))
    .action(async (nodeId: string, others: string[], flags: DrainFlags, command: Command) => {
      if (others.length > 0 && flags.dryRun === true) {
        command.error('flotilla: --dry-run takes one node, because the plan for the next depends on this change');
      }
      const { runNodeDrain } = await import('./drain-run.ts');
      await runNodeDrain(new Set([nodeId, ...others]), flags);
    });
}

function addNodeReadmit(node: Command): void {
  clientCommand(node, 'readmit')
    .description('let a removed node id join again, with an empty data directory')
    .argument('<nodeId>')
    .argument('[others...]', 'further nodes')
    .addOption(dryRunOption())
    .action(async (nodeId: string, others: string[], flags: ChangeFlags) => {
      const { runNodeReadmit } = await import('./run.ts');
      await runNodeReadmit(new Set([nodeId, ...others]), flags);
    });
}

function addNodePrepareStop(node: Command): void {
  clientCommand(node, 'prepare-stop')
    .description('wait until a node can stop without costing a quorum, and keep others from stopping with it')
    .argument('<nodeId>')
    .option('--dry-run', 'check once without reserving; exit with code 4 if the node must not stop')
    .option('--allow-shutdown', 'also succeed if every node has asked to stop')
    .action(async (nodeId: string, flags: StopFlags) => {
      const { runPrepareStop } = await import('./stop-run.ts');
      await runPrepareStop(nodeId, flags);
    });
}

function addPartitionList(partition: Command): void {
  clientCommand(partition, 'ls')
    .description('list the partitions with their leaders and replica lag')
    .action(async (flags: ClientFlags) => {
      const { runPartitionList } = await import('./run.ts');
      await runPartitionList(flags);
    });
}

function addPartitionTransfer(partition: Command): void {
  clientCommand(partition, 'transfer')
    .description('transfer leadership of a partition to another of its replicas')
    .argument('<id>', 'partition number', partitionId)
    .argument('<nodeId>', 'the new leader')
    .action(async (id: number, nodeId: string, flags: ClientFlags) => {
      const { runPartitionTransfer } = await import('./run.ts');
      await runPartitionTransfer({ partition: id, nodeId }, flags);
    });
}

function addPartitionSplit(partition: Command): void {
  splitCommand(partition, 'split')
    .description("give half of a partition's keys to a new one; they cannot be merged again")
    .argument('<id>', 'partition number', partitionId)
    .action(async (id: number, flags: SplitFlags) => {
      const { runSplit } = await import('./split-run.ts');
      await runSplit(id, flags);
    });
}

function addPartitionCount(partition: Command): void {
  splitCommand(partition, 'count')
    .description('show the number of partitions, or split the widest ones until there are this many')
    .argument('[count]', `the new number, up to ${partitionsMax}; it cannot be lowered again`, partitionCount)
    .action(async (count: number | undefined, flags: SplitFlags) => {
      const { runPartitioning } = await import('./split-run.ts');
      await runPartitioning(count === undefined ? undefined : { count }, flags);
    });
}

function addPartitionAuto(partition: Command): void {
  splitCommand(partition, 'auto')
    .description('show or set whether the cluster splits by itself as its data or its load grows')
    .addArgument(new Argument('[state]').choices(['on', 'off']))
    .action(async (state: string | undefined, flags: SplitFlags) => {
      const { runPartitioning } = await import('./split-run.ts');
      await runPartitioning(state === undefined ? undefined : { auto: state === 'on' }, flags);
    });
}

function addPartitionCancel(partition: Command): void {
  clientCommand(partition, 'cancel')
    .description('cancel splits that are still copying keys, and those that have not begun')
    .argument('[id]', 'the partition that is being split, or the new one (default: all)', partitionId)
    .addOption(dryRunOption())
    .action(async (id: number | undefined, flags: ChangeFlags) => {
      const { runCancel } = await import('./split-run.ts');
      await runCancel(id, flags);
    });
}

function splitCommand(partition: Command, name: string): Command {
  return clientCommand(partition, name)
    .addOption(dryRunOption())
    .addOption(
      new Option('--wait', 'return once the splits have finished; fail if one is abandoned').conflicts('dryRun'),
    );
}

function addRebalance(program: Command): void {
  clientCommand(program, 'rebalance')
    .description('balance replicas and leaders across the nodes, and print the plan')
    .addOption(dryRunOption())
    .action(async (flags: ChangeFlags) => {
      const { runRebalance } = await import('./run.ts');
      await runRebalance(flags);
    });
}

function addReplicas(program: Command): void {
  clientCommand(program, 'replicas')
    .description('show the replication factor, or change it and print the plan')
    .argument('[factor]', 'copies of each partition: 1, 3, 5 or 7', replicationFactor)
    .addOption(dryRunOption())
    .addOption(new Option('--wait', 'return once every partition has that many replicas in sync').conflicts('dryRun'))
    .action(async (factor: number | undefined, flags: ReplicasFlags) => {
      const { runReplicas } = await import('./replicas-run.ts');
      await runReplicas(factor, flags);
    });
}

function addOperations(program: Command): void {
  clientCommand(program, 'ops')
    .description('list replica moves and splits in progress, and what blocks them')
    .option('--waiting', 'list only the changes that are getting nowhere, with their causes and remedies')
    .action(async (flags: OperationsFlags) => {
      const { runOperations } = await import('./run.ts');
      await runOperations(flags);
    });
}

function addEvents(program: Command): void {
  clientCommand(program, 'events')
    .description('list recent elections, moves, splits and node changes, newest first')
    .option('--limit <count>', `maximum number of events, up to ${eventsMax}`, eventCount, eventsDefault)
    .action(async (flags: EventsFlags) => {
      const { runEvents } = await import('./run.ts');
      await runEvents(flags);
    });
}

function addHistory(program: Command): void {
  clientCommand(program, 'history')
    .description('show recent rates, latencies and outages, and the busiest partitions')
    .option('--last <time>', 'how far to look back, up to 30m', '2m')
    .action(async (flags: HistoryFlags) => {
      const { runHistory } = await import('./run.ts');
      await runHistory(flags);
    });
}

function addUpgradeStatus(upgrade: Command): void {
  clientCommand(upgrade, 'status')
    .description('show the feature levels of the cluster and its nodes')
    .action(async (flags: ClientFlags) => {
      const { runUpgradeStatus } = await import('./run.ts');
      await runUpgradeStatus(flags);
    });
}

function addUpgradeFinalize(upgrade: Command): void {
  clientCommand(upgrade, 'finalize')
    .description('enable the features of this version; nodes cannot be rolled back afterwards')
    .action(async (flags: ClientFlags) => {
      const { runUpgradeFinalize } = await import('./run.ts');
      await runUpgradeFinalize(flags);
    });
}

function dryRunOption(): Option {
  return new Option('--dry-run', 'print the plan without applying it');
}

function labelOption(): Option {
  return new Option('--label <name=value>', 'placement label, like zone=a; repeatable')
    .default({}, 'none')
    .argParser((text: string, previous: Readonly<Record<string, string>>) => {
      const at = text.indexOf('=');
      if (at < 1) throw new InvalidArgumentError('Expected name=value, like zone=a.');
      const name = text.slice(0, at);
      const value = text.slice(at + 1);
      if (Object.hasOwn(previous, name) && previous[name] !== value) {
        throw new InvalidArgumentError(`The label ${name} already has the value "${previous[name]}". Pass it once.`);
      }
      return { ...previous, [name]: value };
    });
}

function weightNumber(text: string): number {
  const weight = Number(text);
  if (/^[0-9]{1,4}(\.[0-9]{1,6})?$/.test(text) && weight > 0 && weight <= 1000) return weight;
  throw new InvalidArgumentError('Expected a number above 0, at most 1000.');
}

function eventCount(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= eventsMax) return Number(text);
  throw new InvalidArgumentError(`Expected a whole number from 1 to ${eventsMax}.`);
}

function replicationFactor(text: string): number {
  if (/^[0-9]$/.test(text) && isReplicationFactor(Number(text))) return Number(text);
  throw new InvalidArgumentError('Expected 1, 3, 5 or 7. An even number tolerates no more failures than one fewer.');
}

function partitionId(text: string): number {
  if (/^(?:0|[1-9][0-9]{0,9})$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Expected a partition number.');
}
