/** The options with which a command reads a point of an archive. */
import { InvalidArgumentError, type Command } from 'commander';
import { parseTime, timeHelp } from '../../archive/times.ts';

export interface PointFlags {
  /** In ms since 1970. */
  readonly at?: number;
  readonly cluster?: string;
}

export function addPointOptions(command: Command): Command {
  const help = 'with an archive: the time, as ISO 8601 with a zone or such as "10m ago" (default: the newest point)';
  return addClusterOption(command.option('--at <time>', help, time));
}

export function addClusterOption(command: Command): Command {
  return command.option(
    '--cluster <id>',
    'with an archive of several clusters: the id of one, or its start',
    clusterId,
  );
}

export function time(text: string): number {
  const ms = parseTime(text, Date.now());
  if (ms === undefined) throw new InvalidArgumentError(timeHelp);
  return ms;
}

function clusterId(text: string): string {
  if (/^[0-9a-f]{1,32}$/i.test(text)) return text.toLowerCase();
  throw new InvalidArgumentError('Expected up to 32 hexadecimal digits.');
}
