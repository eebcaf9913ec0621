/** The commands that copy keys out of and into a live cluster. */
import { Option, type Command } from 'commander';
import { addPointOptions } from '../backup/archive-options.ts';
import { argumentOrPrefix, clientCommand, type PrefixOption } from '../keys/commands.ts';
import { printWarning } from '../terminal/report.ts';
import { warnOfEarlierValues } from '../unused-options.ts';
import type { ExportFlags } from './export-run.ts';
import type { ImportFlags } from './import-run.ts';

type GivenImportFlags = Omit<ImportFlags, 'prefixes'> & { readonly prefix?: readonly string[] };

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
    .option('-o, --output <file>', 'write to this file, which appears only when it is complete')
    .option('--no-atomic', 'read each key at another moment: pauses no writes, but may show part of a transaction')
    .action(async (argument: string | undefined, flags: ExportFlags & PrefixOption) => {
      const last = argumentOrPrefix(program, argument, flags) ?? '';
      const { runExport } = await import('./export-run.ts');
      await runExport(withoutOverriddenEmpty([...given.filter((value) => value !== null), last]), flags);
    });
}

function addImport(program: Command): void {
  const formats = ['flotilla', 'etcd', 'consul'];
  const prune = new Option('--prune', 'also delete the keys under the target prefix that the file lacks');
  addPointOptions(clientCommand(program, 'import'))
    .description('load keys from a backup, an archive, or an export of Flotilla, etcd or Consul')
    .argument('<file>', 'the file, - for standard input, or an archive: a directory or s3://bucket/path')
    .option(
      '--prefix <prefix>',
      'take only the keys with this prefix; repeatable, except with --into or --prune',
      collect,
    )
    .option('--into <prefix>', 'put them under this prefix instead')
    .addOption(prune.conflicts('allowPartial'))
    .option('--keep-changed', 'with --prune, do not delete keys that are written after they were counted')
    .option('-y, --yes', 'prune without asking')
    .option('--dry-run', 'check the file and count the changes, but write nothing')
    .option('--if-absent', 'skip keys that already exist')
    .option('--skip-leased', 'skip keys that had a lease in etcd')
    .option('--allow-partial', 'accept a file that lacks some of the keys it declares')
    .addOption(new Option('--format <name>', 'format of the file (default: detected)').choices(formats))
    .action(async (file: string, given: GivenImportFlags, command: Command) => {
      const flags = { ...given, prefixes: usedPrefixes(given) };
      if (flags.keepChanged === true && flags.prune !== true) {
        command.error('flotilla: --keep-changed needs --prune. To overwrite no key, use --if-absent');
      }
      await checkScope(file, flags, command);
      const { runImport } = await import('./import-run.ts');
      await runImport(file, flags);
    });
}

function collect(text: string, previous: readonly string[] = []): readonly string[] {
  return [...previous, text];
}

/** Safety: a script may repeat `--prefix` to override it. That must not prune more keys, or select all of them. */
function usedPrefixes({ prefix: given = [], into, prune }: GivenImportFlags): readonly string[] {
  if (prune === true || into !== undefined) {
    warnOfEarlierValues('--prefix', given, prune === true ? 'with --prune' : 'with --into');
    return given.slice(-1);
  }
  return withoutOverriddenEmpty(given);
}

function withoutOverriddenEmpty(given: readonly string[]): readonly string[] {
  if (given.at(-1) === '' || !given.includes('')) return given;
  printWarning('an empty --prefix is ignored, because another follows it');
  return given.filter((prefix) => prefix !== '');
}

/**
 * An unset shell variable widens an import to all keys. Scripts rely on that to load a file, which gets a warning.
 * From an archive it would set back a live cluster, and with `--prune` it would delete keys.
 */
async function checkScope(file: string, { prefixes, into, prune }: ImportFlags, command: Command): Promise<void> {
  const prefix = prefixes.at(-1);
  if (prune === true && (!prefix || into === '')) {
    command.error('flotilla: --prune needs a --prefix, and neither that nor --into may be empty');
  }
  // Without quotes, an unset variable turns the next option into the value.
  const [name] = into?.split('=') ?? [];
  if (name !== undefined && command.options.some(({ long, short }) => name === long || name === short)) {
    command.error(`flotilla: --into needs a prefix, but is followed by the option ${name}`);
  }
  const empty = prefix === '' ? '--prefix' : prefix === undefined && into === '' ? '--into' : undefined;
  if (empty === undefined) return;
  const { isArchive } = await import('../backup/archive-input.ts');
  if (await isArchive(file)) command.error(`flotilla: ${empty} is empty. Omit it to import all keys of the archive.`);
  printWarning(`${empty} is empty, so all keys are imported${into ? '' : ' under their own names'}`);
}
