/** Builds the command tree. Usage and configuration errors give exit code 2 and one line each, never a stack trace. */
import { Command, CommanderError, InvalidArgumentError, Option } from 'commander';
import { redactTokens } from '../api/tokens.ts';
import type { AdvertiseOrigins, Config } from '../config/config.ts';
import { addAuthCommands } from './auth/commands.ts';
import { addBackupCommand } from './backup/backup-command.ts';
import { partitionsOrAuto } from './cluster/partition-count.ts';
import { addClientCommands, commandFirst } from './keys/commands.ts';
import { addClusterCommands } from './cluster/commands.ts';
import { addDiagnosisCommands } from './diagnosis/commands.ts';
import { addEmbeddedCommands } from './embedded/commands.ts';
import { addEnvCommand } from './env/commands.ts';
import { addHelp } from './help.ts';
import { addInitCommands } from './init/commands.ts';
import { addLeaseCommands } from './leases/commands.ts';
import { addQueueCommands } from './queue/commands.ts';
import { addRestoreCommand } from './backup/restore-command.ts';
import { addRecover } from './recover/commands.ts';
import type { ConfigurationResult, Flag } from '../config/configuration.ts';
import { checkEncoding } from './terminal/argument-encoding.ts';
import { reportProblems, usageExitCode } from './terminal/report.ts';
import { oneWord } from './terminal/table.ts';
import { exitForWriteFailure, isWriteFailure } from './terminal/write-failure.ts';
import { addToolCommands } from './tool-commands.ts';
import { addImportExportCommands } from './import-export/commands.ts';
import { refuseDoubtfulInput } from './unused-options.ts';
import { version } from '../base/version.ts';

export interface NodeStart {
  readonly config: Config;
  readonly advertiseOrigins: AdvertiseOrigins;
  readonly setsLabels: boolean;
  readonly servesDuplicate: boolean;
  readonly notices: readonly string[];
}

/** `runNode` is passed in, because only `start` needs the server's modules, which are the slowest to load. */
export async function runCommandLine(
  words: readonly string[],
  runNode: (start: NodeStart) => Promise<void>,
): Promise<void> {
  const program = buildProgram(runNode, words[0]);
  if (words[0] === '__complete') {
    const { complete } = await import('./completion.ts');
    return void process.stdout.write(`${complete(program, words.slice(1)).join('\n')}\n`);
  }
  const ordered = commandFirst(program, words);
  // Otherwise "put k -verbose" and "lock l node --version" would print the version, do nothing and succeed.
  const runsCommand = ordered[0] === 'lock' || ordered[0] === 'env';
  if (words.length > 2 && (runsCommand || !words.includes('--version'))) program.enablePositionalOptions();
  program.hook('preAction', (_, command) => checkEncoding(command, words));
  try {
    await program.parseAsync(ordered, { from: 'user' });
  } catch (error) {
    if (isWriteFailure(error)) exitForWriteFailure(error);
    if (!(error instanceof CommanderError)) throw error;
    process.exitCode = error.exitCode === 0 ? 0 : usageExitCode;
  }
}

/**
 * Scripts run the key commands in loops, and declaring all other commands would add a tenth to each run. They are
 * therefore omitted if `commandName` is that of a key command, which then loads no settings either.
 */
export function buildProgram(runNode: (start: NodeStart) => Promise<void>, commandName?: string): Command {
  const program = new Command('flotilla')
    .description('A strongly consistent, partitioned key-value store')
    .version(version(), '-v, --version', 'print the version')
    .exitOverride();
  addClientCommands(program);
  if (!program.commands.some((command) => command.name() === commandName)) addOtherCommands(program, runNode);
  addEmbeddedCommands(program);
  addHelp(program);
  explainUsageErrors(program);
  refuseDoubtfulInput(program);
  return program;
}

function addOtherCommands(program: Command, runNode: (start: NodeStart) => Promise<void>): void {
  addInitCommands(program);
  addStart(program, runNode);
  addConfig(program);
  addDev(program);
  addEnvCommand(program);
  addImportExportCommands(program);
  addLeaseCommands(program);
  addQueueCommands(program);
  addRestoreCommand(program);
  addClusterCommands(program);
  addDiagnosisCommands(program);
  addAuthCommands(program);
  addBackupCommand(program);
  addRecover(program);
  addToolCommands(program);
}

function explainUsageErrors(command: Command): void {
  command.configureOutput({ outputError: (message, write) => write(usageError(message, command)) });
  command.commands.forEach(explainUsageErrors);
}

/** No flag takes a token, because other users of a machine can read the arguments of its processes. */
function usageError(message: string, command: Command): string {
  if (/unknown option '--token['=]/.test(message)) {
    return "flotilla: unknown option '--token'. Use --token-file or FLOTILLA_TOKEN, which keep it out of process lists.\n";
  }
  const line = redactTokens(message.replace(/^error: /, 'flotilla: '));
  const mayBeArgument = message.startsWith('error: unknown option') && command.registeredArguments.length > 0;
  if (!mayBeArgument) return line;
  const hint = 'If it is an argument, put -- before it, and all options before the --.';
  // A suggestion such as "(Did you mean --ttl?)" may end the message.
  return `${line.trimEnd()}${line.endsWith(')\n') ? '' : '.'} ${hint}\n`;
}

function addStart(program: Command, runNode: (start: NodeStart) => Promise<void>): void {
  nodeOptions(program.command('start'))
    .description('start one node (a single-node store unless configured otherwise)')
    .option('--serve-duplicate', 'serve although this cluster duplicates an older one, to export its keys')
    .action(async (options: NodeOptions & { readonly serveDuplicate?: boolean }) => {
      (await import('../base/output.ts')).protectStandardStreams();
      const loaded = await configurationOf(options);
      if (loaded.type === 'ok') await runNode({ ...loaded, servesDuplicate: options.serveDuplicate === true });
    });
}

function addConfig(program: Command): void {
  nodeOptions(program.command('config'))
    .description('validate the configuration and print each setting with its source')
    .option('--describe [name]', 'print the meaning, default, range and value of a setting, a section, or all settings')
    .action(async (options: NodeOptions & { readonly describe?: string | true }, command: Command) => {
      const loaded = await configurationOf(options);
      if (loaded.type === 'bad') return;
      for (const notice of loaded.notices) process.stderr.write(`flotilla: ${notice}\n`);
      if (options.describe !== undefined) {
        const { describeSettings } = await import('./describe-settings.ts');
        return describeSettings(command, options.describe, loaded.settings);
      }
      const rows = loaded.settings.map(
        ({ path, value, source }) => [oneWord(path), oneWord(JSON.stringify(value)), source] as const,
      );
      const widths = [0, 1].map((column) => Math.min(60, Math.max(...rows.map((row) => (row[column] ?? '').length))));
      for (const [path, value, source] of rows) {
        process.stdout.write(`${path.padEnd(widths[0] ?? 0)}  ${value.padEnd(widths[1] ?? 0)}  ${source}\n`);
      }
    });
}

function addDev(program: Command): void {
  program
    .command('dev')
    .description('run a development cluster on this machine')
    .addOption(new Option('--nodes <count>', 'number of nodes').choices(['1', '3', '5', '7']).default('3'))
    .option('--port <port>', 'first of the consecutive HTTP ports; peer ports are 100 higher', portNumber, 7001)
    .option('--partitions <count>', 'initial number of partitions, or auto (default: 12)', partitionsOrAuto)
    .option('--data <directory>', 'directory for data and logs (default: data)')
    .option('--ephemeral', 'keep data in a temporary directory and remove it on exit')
    .addOption(setOption())
    .action(async (options: DevFlags) => {
      if (options.ephemeral === true && options.data !== undefined) {
        program.error('flotilla: --ephemeral and --data cannot be used together');
      }
      (await import('../base/output.ts')).protectStandardStreams();
      const { runDev } = await import('./dev/dev.ts');
      const partitions = { name: '--partitions', path: 'bootstrap.partitions', text: String(options.partitions) };
      await runDev({
        nodes: Number(options.nodes),
        port: options.port,
        dataDir: options.ephemeral === true ? undefined : (options.data ?? 'data'),
        flags: options.partitions === undefined ? options.set : [...options.set, partitions],
      });
    });
}

interface DevFlags {
  readonly partitions?: number | 'auto';
  readonly nodes: string;
  readonly port: number;
  readonly data?: string;
  readonly ephemeral?: boolean;
  readonly set: readonly Flag[];
}

interface NodeOptions {
  readonly config?: string;
  readonly port?: string;
  readonly host?: string;
  readonly peerPort?: string;
  readonly data?: string;
  readonly nodeId?: string;
  readonly join?: readonly string[];
  readonly set: readonly Flag[];
}

function nodeOptions(command: Command): Command {
  return command
    .option('--config <file>', 'JSON configuration file; comments are allowed')
    .option('--port <port>', 'HTTP port (http.port)')
    .option('--host <host>', 'address to bind the HTTP port to (http.host)')
    .option('--peer-port <port>', 'port for traffic between nodes (peer.port)')
    .option('--data <directory>', 'data directory (dataDir)')
    .option('--node-id <id>', "this node's name (nodeId)")
    .option('--join <address>', 'URL or host:port of a member of the cluster to join; repeatable (join)', collect)
    .addOption(setOption());
}

function collect(text: string, previous: readonly string[] = []): readonly string[] {
  return [...previous, text];
}

function setOption(): Option {
  return new Option('--set <path=value>', 'override any setting, like raft.tickMs=20; repeatable')
    .default([], 'none')
    .argParser((text: string, previous: readonly Flag[]) => {
      const at = text.indexOf('=');
      if (at < 1) throw new InvalidArgumentError('Expected path=value, like raft.tickMs=20.');
      return [...previous, { name: '--set', path: text.slice(0, at), text: text.slice(at + 1) }];
    });
}

function portNumber(text: string): number {
  if (!/^[0-9]{1,5}$/.test(text)) throw new InvalidArgumentError('Expected a port number.');
  return Number(text);
}

/** A dedicated flag overrides `--set`. */
async function configurationOf(options: NodeOptions): Promise<ConfigurationResult> {
  const { loadConfiguration } = await import('../config/configuration.ts');
  const named: [string, string, string | undefined][] = [
    ['--port', 'http.port', options.port],
    ['--host', 'http.host', options.host],
    ['--peer-port', 'peer.port', options.peerPort],
    ['--data', 'dataDir', options.data],
    ['--node-id', 'nodeId', options.nodeId],
  ];
  if (options.join !== undefined) named.push(['--join', 'join', JSON.stringify(options.join)]);
  const flags = named.flatMap(([name, path, text]) => (text === undefined ? [] : [{ name, path, text }]));
  const loaded = loadConfiguration({
    file: options.config,
    flags: [...options.set, ...flags],
    environment: process.env,
  });
  if (loaded.type === 'bad') reportProblems(loaded.problems);
  return loaded;
}
