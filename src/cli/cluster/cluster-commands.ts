/** The commands on the cluster itself: who is in it, what it consists of, what moves. */
import { InvalidArgumentError, Option, type Command } from 'commander';
import { eventsDefault, eventsMax } from '../../api/limits.ts';
import { isReplicationFactor } from '../../base/replication.ts';
import type { RevokeWords } from './certificates-run.ts';
import { clientCommand } from '../keys/client-commands.ts';
import type { ClientWords } from '../session/client-session.ts';
import type { AddWords, ChangeWords, EventsWords } from './cluster-run.ts';
import type { ReplicasWords } from './replicas-run.ts';

export function addClusterCommands(program: Command): void {
  const node = program.command('node').description('list, add and remove cluster members');
  addNodeList(node);
  addNodeAdd(node);
  addNodeDrain(node);
  addNodeReadmit(node);
  const partition = program.command('partition').description('list partitions and transfer leadership');
  addPartitionList(partition);
  addPartitionTransfer(partition);
  addRebalance(program);
  addReplicas(program);
  addOperations(program);
  addEvents(program);
  const upgrade = program.command('upgrade').description('inspect and finalize a rolling upgrade');
  addUpgradeStatus(upgrade);
  addUpgradeFinalize(upgrade);
}

/** The subcommands of `cert` that act on a running cluster. */
export function addRevocationCommands(cert: Command): void {
  clientCommand(cert, 'ls')
    .description('list the serial numbers of the certificates in use, and of the revoked ones')
    .action(async (words: ClientWords) => {
      const { runCertificateList } = await import('./certificates-run.ts');
      await runCertificateList(words);
    });
  clientCommand(cert, 'revoke')
    .description('make the members close and refuse peer connections that use a node certificate')
    .argument('<certificate>', 'a certificate file, or a serial number')
    .option('--force', 'revoke it even if a partition loses its majority')
    .addOption(dryRunOption())
    .action(async (certificate: string, words: RevokeWords) => {
      const { runCertificateRevoke } = await import('./certificates-run.ts');
      await runCertificateRevoke(certificate, words);
    });
}

function addNodeList(node: Command): void {
  clientCommand(node, 'ls')
    .description('list the nodes')
    .action(async (words: ClientWords) => {
      const { runNodeList } = await import('./cluster-run.ts');
      await runNodeList(words);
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
    .action(async (nodeId: string, words: AddWords) => {
      const { runNodeAdd } = await import('./cluster-run.ts');
      await runNodeAdd(nodeId, words);
    });
}

function addNodeDrain(node: Command): void {
  clientCommand(node, 'drain')
    .alias('remove')
    .description('move all replicas off a node, then remove it from the cluster; prints the plan')
    .argument('<nodeId>')
    .addOption(dryRunOption())
    .action(async (nodeId: string, words: ChangeWords) => {
      const { runNodeDrain } = await import('./cluster-run.ts');
      await runNodeDrain(nodeId, words);
    });
}

function addNodeReadmit(node: Command): void {
  clientCommand(node, 'readmit')
    .description('let a removed node id join again, with an empty data directory')
    .argument('<nodeId>')
    .addOption(dryRunOption())
    .action(async (nodeId: string, words: ChangeWords) => {
      const { runNodeReadmit } = await import('./cluster-run.ts');
      await runNodeReadmit(nodeId, words);
    });
}

function addPartitionList(partition: Command): void {
  clientCommand(partition, 'ls')
    .description('list the partitions with their leaders and replica lag')
    .action(async (words: ClientWords) => {
      const { runPartitionList } = await import('./cluster-run.ts');
      await runPartitionList(words);
    });
}

function addPartitionTransfer(partition: Command): void {
  clientCommand(partition, 'transfer')
    .description('transfer leadership of a partition to another of its replicas')
    .argument('<id>', 'partition number', partitionId)
    .argument('<nodeId>', 'the new leader')
    .action(async (id: number, nodeId: string, words: ClientWords) => {
      const { runPartitionTransfer } = await import('./cluster-run.ts');
      await runPartitionTransfer({ partition: id, nodeId }, words);
    });
}

function addRebalance(program: Command): void {
  clientCommand(program, 'rebalance')
    .description('balance replicas and leaders across the nodes, and print the plan')
    .addOption(dryRunOption())
    .action(async (words: ChangeWords) => {
      const { runRebalance } = await import('./cluster-run.ts');
      await runRebalance(words);
    });
}

function addReplicas(program: Command): void {
  clientCommand(program, 'replicas')
    .description('show the replication factor, or change it and print the plan')
    .argument('[factor]', 'copies of each partition: 1, 3, 5 or 7', replicationFactor)
    .addOption(dryRunOption())
    .addOption(new Option('--wait', 'return once every partition has that many replicas').conflicts('dryRun'))
    .action(async (factor: number | undefined, words: ReplicasWords) => {
      const { runReplicas } = await import('./replicas-run.ts');
      await runReplicas(factor, words);
    });
}

function addOperations(program: Command): void {
  clientCommand(program, 'ops')
    .description('list replica moves in progress and what blocks them')
    .action(async (words: ClientWords) => {
      const { runOperations } = await import('./cluster-run.ts');
      await runOperations(words);
    });
}

function addEvents(program: Command): void {
  clientCommand(program, 'events')
    .description('list recent elections, replica moves and node changes, newest first')
    .option('--limit <count>', `maximum number of events, up to ${eventsMax}`, eventCount, eventsDefault)
    .action(async (words: EventsWords) => {
      const { runEvents } = await import('./cluster-run.ts');
      await runEvents(words);
    });
}

function addUpgradeStatus(upgrade: Command): void {
  clientCommand(upgrade, 'status')
    .description('show the feature levels of the cluster and its nodes')
    .action(async (words: ClientWords) => {
      const { runUpgradeStatus } = await import('./cluster-run.ts');
      await runUpgradeStatus(words);
    });
}

function addUpgradeFinalize(upgrade: Command): void {
  clientCommand(upgrade, 'finalize')
    .description('enable the features of this version; nodes cannot be rolled back afterwards')
    .action(async (words: ClientWords) => {
      const { runUpgradeFinalize } = await import('./cluster-run.ts');
      await runUpgradeFinalize(words);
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
      return { ...previous, [text.slice(0, at)]: text.slice(at + 1) };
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
