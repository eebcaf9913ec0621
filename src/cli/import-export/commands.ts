/** The commands that copy keys out of and into a live cluster. */
import { InvalidArgumentError, Option, type Command } from 'commander';
import { addPointOptions } from '../backup/archive-options.ts';
import { argumentOrPrefix, clientCommand, literalOption } from '../keys/commands.ts';
import type { ExportFlags } from './export-run.ts';
import type { ImportFlags } from './import-run.ts';

type GivenImportFlags = Omit<ImportFlags, 'prefixes'> & {
  readonly prefix?: readonly string[];
  readonly stripPrefix?: boolean;
};

export function addImportExportCommands(program: Command): void {
  addExport(program);
  addImport(program);
}

function addExport(program: Command): void {
  // Commander would replace the collected values at a --prefix without one.
  const given: (string | null)[] = [];
  clientCommand(program, 'export')
    .description('print keys with their values, content types and TTLs as JSON Lines, as of one moment')
    .argument('[prefix]', 'only keys with this prefix')
    .option('--prefix [prefix]', 'the same as the argument; repeatable')
    .on('option:prefix', (value: string | null) => given.push(value))
    .addOption(literalOption())
    .option('-o, --output <file>', 'write to this file, which appears only when it is complete')
    .option('--no-atomic', 'read the latest state of each key: needs no snapshot, but may show part of a transaction')
    .action(async (argument: string | undefined, flags: ExportFlags) => {
      const values = given.filter((value) => value !== null);
      // A --prefix without a value only marks the argument as a prefix, as in etcdctl.
      if (argument === undefined && given.includes(null)) program.error('flotilla: --prefix needs a value');
      const [first] = values;
      const one = argumentOrPrefix(program, argument, first === undefined ? {} : { prefix: first });
      const { runExport } = await import('./export-run.ts');
      await runExport(values.length > 0 ? values : [one ?? ''], flags);
    });
}

function addImport(program: Command): void {
  const formats = ['flotilla', 'etcd', 'consul', 'json', 'yaml', 'env', 'directory'];
  const prune = new Option('--prune', 'also delete the keys under the target prefix that the file lacks');
  addPointOptions(clientCommand(program, 'import'))
    .description('deploy JSON, YAML, .env or a directory, or load a backup, an archive or an export')
    .argument('<file>', 'a file or directory, - for standard input, or an archive in s3://bucket/path')
    .option(
      '--prefix <prefix>',
      'take only the keys with this prefix; repeatable, except with --into, --strip-prefix or --prune',
      collect,
    )
    .option(
      '--into <prefix>',
      'put the keys under this prefix, in place of any --prefix; a deployment needs it',
      nonEmptyTarget,
    )
    .addOption(literalOption())
    .addOption(new Option('--strip-prefix', 'remove the prefix from their keys').conflicts(['into', 'prune']))
    .addOption(prune.conflicts('allowPartial'))
    .option('--keep-changed', 'with --prune, keep the keys that are written meanwhile, as after a question')
    .option('-y, --yes', 'prune without asking')
    .option('--dry-run', 'check the file and count the changes, or list those of a deployment; write nothing')
    .option('--values', 'in a deployment, also show the old and new values')
    .option('--no-atomic', 'let a deployment exceed one transaction, so that readers may see a part of it')
    .option('--skip-hidden', 'omit the files and folders of a directory whose names start with a dot')
    .addOption(new Option('--keep-hidden', 'import them too').conflicts('skipHidden'))
    .option('--if-absent', 'skip keys that already exist')
    .option('--skip-leased', 'skip keys that had a lease in etcd')
    .addOption(
      new Option('--keep-leased', 'import such keys without a lease, so that they never expire').conflicts(
        'skipLeased',
      ),
    )
    .option('--pause-ttls', 'give each key the TTL that it had left, instead of counting the time since the backup')
    .option('--allow-partial', 'accept a file that lacks some of the keys it declares')
    .addOption(new Option('--format <name>', 'format of the file (default: detected)').choices(formats))
    .action(async (file: string, given: GivenImportFlags, command: Command) => {
      checkCombination(given, command);
      const into = given.stripPrefix === true ? '' : given.into;
      const { runImport } = await import('./import-run.ts');
      await runImport(file, { ...given, prefixes: given.prefix ?? [], into });
    });
}

function collect(text: string, previous: readonly string[] = []): readonly string[] {
  return previous.includes(text) ? previous : [...previous, text];
}

function nonEmptyTarget(text: string): string {
  if (text !== '') return text;
  throw new InvalidArgumentError(
    'It is empty, perhaps because a variable is not set. To remove the prefix, use --strip-prefix.',
  );
}

function checkCombination(
  { prefix = [], into, stripPrefix, prune, keepChanged }: GivenImportFlags,
  command: Command,
): void {
  if (keepChanged === true && prune !== true) {
    command.error('flotilla: --keep-changed needs --prune. To overwrite no key, use --if-absent');
  }
  if (stripPrefix === true && prefix.length === 0) command.error('flotilla: --strip-prefix needs a --prefix');
  if (prune === true && prefix.length === 0 && into === undefined) {
    command.error('flotilla: --prune needs a --prefix, or --into for a deployment');
  }
  const needsPrefix = prune === true ? '--prune' : stripPrefix === true ? '--strip-prefix' : undefined;
  const takesOnePrefix = needsPrefix ?? (into === undefined ? undefined : '--into');
  if (takesOnePrefix !== undefined && prefix.length > 1) {
    command.error(`flotilla: ${takesOnePrefix} takes only one --prefix. Run the command once for each prefix.`);
  }
}
