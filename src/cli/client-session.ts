/** Shared by all commands that contact a cluster: the connection, output, error messages and exit codes. */
import { connect, FlotillaError, type Store } from '../client/connect.ts';
import { chooseServer, otherDevServers } from './default-server.ts';
import { usageExitCode } from './report.ts';
import { escapeField, escapeLines } from './terminal-text.ts';

export interface ClientWords {
  readonly server: string;
  /** Neither `--server` nor FLOTILLA_SERVER was given. */
  readonly serverIsDefault?: boolean;
  /** In ms. */
  readonly timeout: number;
  readonly json?: boolean;
}

export const exitCodes = { other: 1, notFound: 3, conflict: 4, unavailable: 5 } as const;

/** Fails at once, without waiting for the timeout, if no node is reachable. */
export async function withStore(
  { server, serverIsDefault, timeout }: ClientWords,
  work: (store: Store) => Promise<unknown>,
): Promise<void> {
  let store: Store | undefined;
  try {
    const address = serverIsDefault === true ? await chooseServer(server, otherDevServers(server), timeout) : server;
    store = connect(address, { timeoutMs: timeout, failFast: true });
    await work(store);
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error;
    refuse(error);
  } finally {
    await store?.close();
  }
}

function refuse(error: FlotillaError): void {
  const { code, detail, idempotencyKey } = error;
  const hint = code === 'unreachable' ? ' Set the address with --server or FLOTILLA_SERVER.' : '';
  // Advice for programs is replaced with advice for the command line.
  const said =
    idempotencyKey === undefined
      ? detail
      : detail.replace(/: repeat it with the idempotencyKey.*$/, '; read it to find out.');
  printNotice(said.replace('GET /v1/watch/cursor', 'flotilla cursor').replaceAll(/\s+/g, ' ') + hint);
  process.exitCode = exitCodeOf(error);
}

function exitCodeOf({ code, status = 0 }: FlotillaError): number {
  switch (code) {
    case 'key_not_found':
    case 'not_found':
      return exitCodes.notFound;
    case 'precondition_failed':
    case 'not_an_integer':
    case 'integer_overflow':
    case 'change_refused':
    case 'feature_not_enabled':
      return exitCodes.conflict;
    case 'invalid_argument':
    case 'invalid_request':
    case 'invalid_key':
    case 'invalid_ttl':
      return usageExitCode;
    case 'unreachable':
    case 'deadline_exceeded':
    case 'not_leader':
    case 'overloaded':
    case 'disk_full':
    case 'request_in_progress':
      return exitCodes.unavailable;
    default:
      return status === 503 || status === 504 ? exitCodes.unavailable : exitCodes.other;
  }
}

export function printNotice(message: string): void {
  process.stderr.write(`flotilla: ${escapeField(message)}\n`);
}

/**
 * Writes to stdout: escaped on a terminal, byte for byte to a pipe or file. Resolves to false if the reader has gone,
 * as with `| head`.
 */
export function print(data: string | Uint8Array): Promise<boolean> {
  const chunk = process.stdout.isTTY ? escapeLines(data) : data;
  return new Promise((resolve) => {
    process.stdout.write(chunk, (error) => resolve(error === undefined || error === null));
  });
}

export function line(value: object): string {
  return `${JSON.stringify(value)}\n`;
}
