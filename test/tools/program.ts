/** Declares the tools' commands. Each loads its code only when it runs, because the simulator imports the whole node. */
import { Command, InvalidArgumentError, Option } from 'commander';
import { durationIn } from '../../src/cli/duration-flags.ts';
import { refuseDoubtfulInput, refuseUnused } from '../../src/cli/unused-options.ts';
import type { ChaosFlags } from './commands/chaos.ts';
import type { RawSimFlags } from './commands/sim.ts';

export function buildProgram(): Command {
  const program = new Command('npm run')
    .configureOutput({ outputError: (message, write) => write(message.replace(/^error: /, 'flotilla: ')) })
    .exitOverride();
  addSim(program);
  addChaos(program);
  addCheck(program);
  // npm takes the flags before a `--` for its own.
  for (const command of program.commands) command.usage(`-- ${command.usage()}`);
  refuseDoubtfulInput(program);
  return program;
}

function addSim(program: Command): void {
  program
    .command('sim')
    .description('simulate clusters under injected faults and check their invariants')
    .option('--seed <number>', 'run one seed; the result is the same on every machine', seedNumber)
    .option('--seeds <count>', 'number of seeds to run (default: 200, or 20 with --neighbours)', countNumber)
    .option('--from <number>', 'first seed (default: derived from the commit)', seedNumber)
    .option(
      '--minutes <minutes>',
      'keep running seeds for this long, such as 30 or 2h',
      durationIn('minutes', countNumber),
    )
    .option('--trace', 'print every event (with --seed)')
    .option('--minimize', 'search for a shorter run with the same failure (with --seed)')
    .option('--coverage', 'list the code that the runs never executed (without --bug)')
    .option('--bug <name>', 'inject a known bug that the simulator should detect (from test/tools/simulator/mutants/)')
    .option(
      '--seconds <seconds>',
      'simulated seconds of fault injection per run (default: 5 to 60, chosen by the seed)',
      durationIn('seconds', countNumber),
    )
    .option('--clients <count>', 'number of clients (default: 10)', countNumber)
    .option(
      '--nodes <count>',
      'number of nodes, with 3 replicas per partition, or 1 below three nodes (default: chosen by the seed)',
      countNumber,
    )
    .option('--partitions <count>', 'number of partitions (default: chosen by the seed)', countNumber)
    .option('--faults <kinds>', 'comma-separated kinds of fault to inject')
    .option('--transactions', 'run transactions across partitions in every seed (default: in a third of them)')
    .option('--increments', 'check increments against full backups in every seed (default: in a quarter of them)')
    .option('--cold-reads', 'make prefetches late or fail in every seed (default: in a quarter of them)')
    .option('--zoned', 'put nodes in distant zones, and lose zones, in every seed (default: in a quarter of them)')
    .option('--splits', 'split partitions in every seed (default: in a quarter of them)')
    .option('--no-splits', 'split no partition')
    .option('--liveness [fault]', 'in every seed, require progress while one fault stays and the clients keep writing')
    .option(
      '--neighbours [load]',
      'in every seed, give work a cost, and require that a heavy load does not hurt a light client',
    )
    .option('--workers <count>', 'worker threads (default: one per core, or 1 with --neighbours)', countNumber)
    .action(async (options: RawSimFlags, command: Command) => {
      if (options.seed === undefined) refuseUnused(command, ['--trace', '--minimize'], 'without --seed');
      else refuseUnused(command, ['--seeds', '--from', '--minutes'], 'with --seed');
      const { runSim, parseSimFlags } = await import('../../test/tools/commands/sim.ts');
      const flags = parseSimFlags(options);
      if (flags.type === 'bad') return program.error(`flotilla: ${flags.problem}`);
      await runSim(flags.flags);
    });
  program
    .command('mutants')
    .description('inject known bugs one at a time and verify that the simulator detects each')
    .option('--only <name>', 'test only this bug')
    .option('--from <number>', 'first seed (default: derived from the commit)', seedNumber)
    .option('--workers <count>', 'worker threads (default: one per core)', countNumber)
    .action(async (options: { readonly only?: string; readonly from?: number; readonly workers?: number }) => {
      const { runMutants, parseSimFlags } = await import('../../test/tools/commands/sim.ts');
      const flags = parseSimFlags(options.only === undefined ? {} : { bug: options.only });
      if (flags.type === 'bad') return program.error(`flotilla: ${flags.problem}`);
      const { bug: only } = flags.flags;
      await runMutants({ ...options, only });
    });
}

function addChaos(program: Command): void {
  program
    .command('chaos')
    .description('inject faults into a temporary local cluster and check its responses')
    .option('--minutes <minutes>', 'duration of the test, such as 30 or 2h', durationIn('minutes', countNumber), 5)
    .option('--seed <number>', 'seed for the sequence of faults', seedNumber, 1)
    .addOption(new Option('--nodes <count>', 'number of nodes').choices(['3', '5', '7']).default('3'))
    .option('--partitions <count>', 'number of partitions', countNumber, 12)
    .addOption(
      new Option('--leaders <layout>', 'placement of leaders').choices(['spread', 'together']).default('spread'),
    )
    .option('--rate <perSecond>', 'writes per second, and the same number of reads', countNumber, 300)
    .option('--faults <kinds>', 'comma-separated kinds of fault to inject')
    .option('--splits', 'start a split before each fault, and cancel half of them')
    .option('--secure', 'require TLS and tokens (Linux only)')
    .option('--totals <file>', 'accumulate results across runs in this JSON file')
    .action(async (options: ChaosOptions) => {
      const { parseFaultKinds, runChaos } = await import('../../test/tools/commands/chaos.ts');
      const named = parseFaultKinds(options.faults);
      if ('problem' in named) return program.error(`flotilla: ${named.problem}`);
      await runChaos({ ...options, ...named, nodes: Number(options.nodes) });
    });
}

type ChaosOptions = Omit<ChaosFlags, 'nodes' | 'kinds'> & { readonly nodes: string; readonly faults?: string };

function addCheck(program: Command): void {
  program
    .command('check-history')
    .description('check a recorded history for linearizability')
    .argument('<history>', 'JSON Lines file with one operation per line, or - for standard input')
    .option(
      '--seconds <seconds>',
      'time limit; an undecided check exits with code 1',
      durationIn('seconds', seconds),
      60,
    )
    .action(async (file: string, options: { readonly seconds: number }) => {
      const { runCheck } = await import('../../test/tools/commands/check.ts');
      await runCheck({ file, seconds: options.seconds });
    });
}

function seedNumber(text: string): number {
  if (!/^[0-9]{1,16}$/.test(text) || !Number.isSafeInteger(Number(text))) {
    throw new InvalidArgumentError('Expected a whole number up to 2^53 - 1.');
  }
  return Number(text);
}

function countNumber(text: string): number {
  if (!/^[0-9]{1,9}$/.test(text) || Number(text) === 0)
    throw new InvalidArgumentError('Expected a whole number above 0.');
  return Number(text);
}

function seconds(text: string): number {
  if (!/^[0-9]{1,6}(\.[0-9]{1,3})?$/.test(text)) throw new InvalidArgumentError('Expected a number of seconds.');
  return Number(text);
}
