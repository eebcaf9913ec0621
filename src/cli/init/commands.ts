/** Declares `flotilla init`, `flotilla bootstrap` and `flotilla cert`. Their code is loaded only when they run. */
import { InvalidArgumentError, Option, type Command } from 'commander';
import { durationIn } from '../duration-flags.ts';
import { addRevocationCommands } from '../cluster/commands.ts';
import { partitionsOrAuto } from '../cluster/partition-count.ts';
import type { InitOptions } from './layout.ts';

export interface CertOptions {
  readonly dir: string;
  readonly days?: number;
}

export interface IssueOptions extends CertOptions {
  readonly nodesPerHost?: number;
}

export interface RenewOptions extends CertOptions {
  readonly replaceCa?: boolean;
}

export const defaultClusterName = 'flotilla';
const nodesHelp = 'ID=HOST or ID=HOST:HTTPPORT:PEERPORT, each with an optional @ZONE, separated by commas';

export function addInitCommands(program: Command): void {
  program
    .command('init')
    .description('create the certificates, tokens and configuration of a secure cluster')
    .requiredOption('--nodes <list>', `the initial members: ${nodesHelp}; repeatable`, list)
    .requiredOption('--out <directory>', 'where to write the files; nothing is overwritten', path)
    .addOption(nodesPerHostOption())
    .option('--cores <count>', 'cores of each server, to get a suggestion for --nodes-per-host', upTo(4096))
    .option('--cluster-name <name>', 'name of the cluster', defaultClusterName)
    .option(
      '--partitions <count>',
      'number of partitions, or auto to split as the data or the load grows (default: auto)',
      partitionsOrAuto,
    )
    .addOption(
      new Option(
        '--replication-factor <count>',
        'replicas per partition (default: 3, or 1 until the cluster has three nodes)',
      ).choices(['1', '3', '5', '7']),
    )
    .option('--leader-zones <list>', 'zones in which leaders run while they can; repeatable (default: any)', list)
    .option(
      '--alt-names <list>',
      "further host names for every certificate, such as a load balancer's; repeatable",
      list,
    )
    .addOption(daysOption())
    .action(async (options: InitOptions) => (await import('./run.ts')).runInit(options));

  program
    .command('bootstrap')
    .description('create the cluster once its initial members run; needed once, on the machine of any one of them')
    .addOption(
      new Option('--data <directory>', 'data directory of the running node')
        .env('FLOTILLA_DATA_DIR')
        .argParser(path)
        .makeOptionMandatory(),
    )
    .action(async ({ data }: { readonly data: string }) => (await import('./bootstrap-run.ts')).runBootstrap(data));

  const cert = program.command('cert').description('issue, renew and revoke node certificates');
  certOptions(cert.command('issue'))
    .description('create the certificate and configuration of a node that joins the cluster')
    .argument('<nodes...>', nodesHelp, list)
    .addOption(nodesPerHostOption())
    .action(async (nodes: string[], options: IssueOptions) => (await import('./run.ts')).runIssue(nodes, options));
  certOptions(cert.command('renew'))
    .description('replace the certificates, keys and CA files of nodes')
    .argument('[nodeIds...]', 'the nodes to renew (default: all)')
    .option(
      '--replace-ca',
      'renew although the CA has changed, so that nodes cannot connect until all have the new files',
    )
    .action(async (given: string[], options: RenewOptions) => {
      const ids = given.length === 0 ? undefined : given.flatMap((text) => list(text));
      await (await import('./run.ts')).runRenew(ids, options);
    });
  directoryOption(cert.command('forget'))
    .description('drop removed nodes from the inventory, to free their addresses and stop renewing them')
    .argument('<nodeIds...>', 'nodes that were removed from the cluster', list)
    .action(async (ids: string[], options: CertOptions) => (await import('./run.ts')).runForget(ids, options));
  addRevocationCommands(cert);
}

function certOptions(command: Command): Command {
  return directoryOption(command).addOption(daysOption());
}

function directoryOption(command: Command): Command {
  return command.requiredOption('--dir <directory>', 'the directory that init created', path);
}

function nodesPerHostOption(): Option {
  const description = 'run this many nodes for each entry, named ID-1, ID-2 and so on (default: 1)';
  return new Option('--nodes-per-host <count>', description).argParser(upTo(64));
}

function daysOption(): Option {
  return new Option('--days <count>', 'days until the node certificates expire (default: 730)').argParser(
    durationIn('days', upTo(3650)),
  );
}

function list(text: string, previous: readonly string[] = []): string[] {
  return [...previous, ...text.split(/[,\n]/).map((item) => item.trim())].filter((item) => item !== '');
}

function path(text: string): string {
  // An unset shell variable must not select the working directory.
  if (text === '') throw new InvalidArgumentError('Expected a directory.');
  return text;
}

function upTo(max: number): (text: string) => number {
  return (text) => {
    if (/^\d+$/.test(text) && Number(text) >= 1 && Number(text) <= max) return Number(text);
    throw new InvalidArgumentError(`Expected a whole number from 1 to ${max}.`);
  };
}
