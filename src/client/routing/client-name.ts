/** The name that a store sends in `Flotilla-Client`. */
import { randomUUID } from 'node:crypto';
import { isAbsolute, parse } from 'node:path';

const programCharactersMax = 24;

/**
 * As in `worker:4711:9f3a1c`. The program and the process id lead an operator from `flotilla top` to the process. The
 * random part distinguishes the stores of one process, and the containers that share an address.
 */
export function clientName(script = process.argv[1] ?? ''): string {
  // Node makes the path of a script absolute. Anything else is an argument, which may be a secret.
  const program = isAbsolute(script) ? parse(script).name.replaceAll(/[^\w.-]/g, '_') : 'node';
  return `${program.slice(0, programCharactersMax)}:${process.pid}:${randomUUID().slice(0, 6)}`;
}
