/** The commands that say who causes the load, what takes the space, and who changed a key. */
import { InvalidArgumentError, Option, type Command } from 'commander';
import { reportRows, topLimits, topSorts } from '../../api/limits.ts';
import { time } from '../backup/archive-options.ts';
import { argumentOrPrefix, clientCommand, literalOption, prefixCommand, type PrefixOption } from '../keys/commands.ts';
import type { ChangesFlags } from './changes-run.ts';
import type { DuFlags } from './du-run.ts';
import type { TopFlags } from './top-run.ts';

/** `du` and `changes` read much, and are needed most when the cluster is slow. */
const searchTimeoutS = 60;

export function addDiagnosisCommands(program: Command): void {
  prefixCommand(program, 'top')
    .description('show the busiest callers, keys and ranges')
    .addOption(literalOption())
    .option('--caller <caller>', 'only the calls of this token id, token name, address or client')
    .addOption(new Option('--sort <measure>', 'what selects and orders the rows').choices(topSorts).default('cost'))
    .option('--last <time>', 'the period, up to 1m (default: 10s)')
    .option('--limit <count>', 'the most rows in each table', upTo(topLimits.rowsMax), topLimits.rowsDefault)
    .option('--once', 'print once, even on a terminal')
    .action(async (argument: string | undefined, flags: TopFlags & PrefixOption) => {
      const { runTop } = await import('./top-run.ts');
      await runTop(argumentOrPrefix(program, argument, flags), flags);
    });
  prefixCommand(program, 'du', searchTimeoutS)
    .description('show the keys and bytes of each folder, largest first')
    .addOption(literalOption())
    .option('--delimiter <text>', 'the text that ends a folder', '/')
    .option('--limit <count>', 'the most folders', upTo(reportRows.max), reportRows.default)
    .action(async (argument: string | undefined, flags: DuFlags & PrefixOption) => {
      const { runDu } = await import('./du-run.ts');
      await runDu(argumentOrPrefix(program, argument, flags), flags);
    });
  addChanges(program);
}

function addChanges(program: Command): void {
  const value = new Option('--value <revision>', 'print only the value that the key got at this revision')
    .argParser(upTo(Number.MAX_SAFE_INTEGER))
    .conflicts(['prefix', 'until']);
  clientCommand(program, 'changes', searchTimeoutS)
    .description('list who changed a key or a prefix, when, and to what')
    .argument('[key]', 'the key, or a prefix that ends with /')
    .option('--prefix [prefix]', 'all keys with this prefix')
    .addOption(literalOption())
    .option('--limit <count>', 'the most changes', upTo(reportRows.max), reportRows.default)
    .option('--until <time>', 'skip later changes: ISO 8601 with a zone, or such as "10m ago"', time)
    .addOption(value)
    .action(async (argument: string | undefined, flags: ChangesFlags & PrefixOption) => {
      const name = argumentOrPrefix(program, argument, flags);
      if (name === undefined) program.error("flotilla: missing required argument 'key'");
      const { runChanges, runOldValue } = await import('./changes-run.ts');
      if (flags.value !== undefined) return runOldValue(name, flags.value, flags);
      return runChanges(flags.prefix !== undefined || name.endsWith('/') ? { prefix: name } : { key: name }, flags);
    });
}

function upTo(max: number): (text: string) => number {
  return (text) => {
    if (/^\d+$/.test(text) && Number(text) >= 1 && Number(text) <= max) return Number(text);
    throw new InvalidArgumentError(`Expected a whole number from 1 to ${max}.`);
  };
}
