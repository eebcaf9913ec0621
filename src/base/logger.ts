/** Structured logs on stderr, as JSON lines or in a human-readable format. */
import { pino } from 'pino';
import { standardOutput } from './output.ts';

/** The logger writes these fields on every line. `nodeId` is the node that logs; name another node `peer`. */
const reservedFields = ['level', 'time', 'nodeId', 'msg'] as const;

type Unreserved = { readonly [Name in (typeof reservedFields)[number]]?: never };

interface Log {
  (message: string): void;
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- Allows all other fields.
  <Fields extends object>(fields: Fields & Unreserved, message: string): void;
}

export type Logger = Readonly<Record<'debug' | 'info' | 'warn' | 'error' | 'fatal', Log>>;

export function createLogger(options: {
  readonly nodeId: string;
  readonly level: string;
  readonly pretty: boolean;
}): Logger {
  const settings = { level: options.level, base: { nodeId: options.nodeId }, formatters: { log: renameReserved } };
  const output = standardOutput('stderr');
  const destination = { write: (line: string): void => output.write(options.pretty ? readable(line) : line) };
  // Reported at every log level, because the gap may include audit lines.
  output.onRecovered = (dropped) =>
    pino({ ...settings, level: 'warn' }, destination).warn(
      { dropped },
      'the log output has recovered; lines were dropped',
    );
  return pino(settings, destination);
}

/** Pino would write a reserved field twice. This covers the field names that the compiler cannot see. */
function renameReserved(fields: Record<string, unknown>): Record<string, unknown> {
  const reserved: readonly string[] = reservedFields;
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [reserved.includes(name) ? `fields.${name}` : name, value]),
  );
}

/** For tests of modules that need a logger. */
export const silentLogger: Logger = pino({ level: 'silent' });

const levelNames = new Map([
  [20, 'debug'],
  [30, 'info'],
  [40, 'WARN'],
  [50, 'ERROR'],
  [60, 'FATAL'],
]);

function readable(line: string): string {
  const { level, time, nodeId, msg, ...rest } = JSON.parse(line) as Record<string, unknown>;
  const clock = new Date(Number(time)).toISOString().slice(11, 23);
  const details = Object.entries(rest).map(
    ([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
  );
  return `${clock} ${String(nodeId)} ${levelNames.get(Number(level)) ?? String(level)} ${String(msg)}${details.length ? `  ${details.join(' ')}` : ''}\n`;
}
