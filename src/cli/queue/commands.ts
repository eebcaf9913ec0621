/** The commands that inspect and repair work queues. */
import { InvalidArgumentError, Option, type Command } from 'commander';
import { parseWait } from '../../api/ttl.ts';
import { parseIsoTime } from '../../base/iso-time.ts';
import { clientCommand, countNumber, literalOption } from '../keys/commands.ts';
import type { ClientFlags } from '../session/session.ts';
import type { AddFlags, ClearFlags, RetryFlags } from './change-run.ts';
import type { JobsFlags, ListFlags } from './inspect-run.ts';

const inspections = (): Promise<typeof import('./inspect-run.ts')> => import('./inspect-run.ts');
const changes = (): Promise<typeof import('./change-run.ts')> => import('./change-run.ts');

export function addQueueCommands(program: Command): void {
  const queue = program.command('queue').description('inspect work queues, and add, retry or cancel their jobs');
  addInspections(queue);
  addJobChanges(queue);
  addQueueChanges(queue);
}

function addInspections(queue: Command): void {
  clientCommand(queue, 'list')
    .alias('ls')
    .description('list the queues with their counts')
    .argument('[prefix]', 'only queues whose keys have this prefix')
    .addOption(literalOption())
    .option('--everywhere', 'also search large folders of other keys')
    .action(async (prefix: string | undefined, flags: ListFlags) => (await inspections()).runList(prefix, flags));
  queueCommand(queue, 'jobs')
    .description("list a queue's jobs")
    .addOption(stateOption('only jobs in this state', ['waiting', 'delayed', 'active', 'dead', 'completed']))
    .option('--limit <count>', 'list at most this many in each state', countNumber, 100)
    .action(async (path: string, flags: JobsFlags) => (await inspections()).runJobs(path, flags));
  queueCommand(queue, 'show')
    .description("show a job with its data and error, or the queue's workers and schedules")
    .argument('[id]', 'the id of a job')
    .action(async (path: string, id: string | undefined, flags: ClientFlags) => {
      const { runShowJob, runShowQueue } = await inspections();
      await (id === undefined ? runShowQueue(path, flags) : runShowJob(path, id, flags));
    });
}

function addJobChanges(queue: Command): void {
  queueCommand(queue, 'add')
    .description('add a job and print its id; no schema checks it before it runs')
    .argument('<json>', "the job's data, or - for stdin")
    .option('--id <id>', 'add nothing, and exit with code 4, while a job has this id')
    .option('--replace', 'cancel the job with that id instead')
    .option('--delay <time>', 'start after a duration such as 5m, or at a time such as 2030-01-01T09:00Z', delayOf)
    .option('--key <key>', 'run the jobs with this key one at a time, in order')
    .action(async (path: string, json: string, flags: AddFlags) => {
      if (flags.replace === true && flags.id === undefined) queue.error('flotilla: --replace needs --id');
      await (await changes()).runAdd(path, json, flags);
    });
  queueCommand(queue, 'retry')
    .description('give dead letters all their attempts again')
    .argument('[ids...]')
    .option('--all', 'retry every dead letter')
    .action(async (path: string, ids: readonly string[], flags: RetryFlags) => {
      const hasIds = ids.length > 0;
      if (hasIds === (flags.all === true)) queue.error('flotilla: give either the ids of dead letters or --all');
      await (await changes()).runRetry(path, ids, flags);
    });
  queueCommand(queue, 'cancel')
    .description('delete jobs in any state; a running one is aborted and cannot commit')
    .argument('<ids...>')
    .action(async (path: string, ids: readonly string[], flags: ClientFlags) =>
      (await changes()).runCancel(path, ids, flags),
    );
}

function addQueueChanges(queue: Command): void {
  queueCommand(queue, 'clear')
    .description('delete all jobs in one state, except those of schedules')
    .addOption(stateOption('the state of the jobs', ['waiting', 'delayed', 'dead']).makeOptionMandatory())
    .option('--retries', 'with --state delayed, also delete the failed jobs that wait for a retry')
    .option('--no-retries', 'leave them, which is the default')
    .option('--dry-run', 'only count them')
    .option('-y, --yes', 'do not ask on a terminal')
    .action(async (path: string, flags: ClearFlags) => {
      if (flags.retries !== undefined && flags.state !== 'delayed') {
        queue.error('flotilla: --retries and --no-retries apply only to --state delayed');
      }
      await (await changes()).runClear(path, flags);
    });
  queueCommand(queue, 'unschedule')
    .description('remove schedules and their next jobs; a running job finishes')
    .argument('<names...>', 'as listed by "flotilla queue show"')
    .action(async (path: string, names: readonly string[], flags: ClientFlags) =>
      (await changes()).runUnschedule(path, names, flags),
    );
  queueCommand(queue, 'pause')
    .description('let workers finish their running jobs, and start no more')
    .action(async (path: string, flags: ClientFlags) => (await changes()).runPause(path, flags));
  queueCommand(queue, 'resume')
    .description('let workers start jobs again')
    .action(async (path: string, flags: ClientFlags) => (await changes()).runResume(path, flags));
}

function queueCommand(parent: Command, name: string): Command {
  return clientCommand(parent, name).argument('<queue>', 'its name, after its namespace if it has one: shop/mail');
}

function stateOption(description: string, states: readonly string[]): Option {
  return new Option('--state <state>', description).choices(states);
}

/** A time needs its zone, because the workers may run in another. */
function delayOf(text: string): string | Date {
  if (!text.includes(':') && parseWait(text) !== undefined) return text;
  const ms = parseIsoTime(text);
  if (ms !== undefined) return new Date(ms);
  throw new InvalidArgumentError('Expected a duration such as 30s or 5m, or a time such as 2030-01-01T09:00Z.');
}
