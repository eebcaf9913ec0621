/** Divides the options of `FlotillaLevel` among `connect`, `abstract-level` and the application's hooks. */
import type { ConnectOptions } from '../../client/connect.ts';
import { invalidArgument, type FlotillaError } from '../../client/flotilla-error.ts';

export interface DividedOptions {
  readonly forConnect: ConnectOptions;
  /** Lacks the connection's options, such as the token, because `abstract-level` hands these to hooks. */
  readonly forLevel: object;
  /** The names that only a `postopen` hook could use. */
  readonly unknown: readonly string[];
}

/** The compiler checks that the list is complete. */
const connectNames = Object.keys({
  timeoutMs: true,
  connectionsPerNode: true,
  autoBatch: true,
  failFast: true,
  discovery: true,
  clusterId: true,
  tls: true,
  token: true,
  allowTokenOverHttp: true,
} satisfies Record<keyof ConnectOptions, true>);
const levelNames = ['keyEncoding', 'valueEncoding', 'createIfMissing', 'errorIfExists', 'passive'];
/** These tune LevelDB, and have no effect here. */
const tuningNames = [
  ...['compression', 'cacheSize', 'writeBufferSize', 'blockSize', 'blockRestartInterval'],
  ...['maxOpenFiles', 'maxFileSize', 'multithreading'],
];
const knownNames = ['namespace', ...levelNames, ...connectNames];

export function divideOptions(options: object): DividedOptions {
  const entries = Object.entries(options).filter(([name]) => name !== 'namespace');
  const unknown = Object.keys(options).filter((name) => !knownNames.includes(name) && !tuningNames.includes(name));
  return {
    forConnect: Object.fromEntries(entries.filter(([name]) => connectNames.includes(name))),
    forLevel: Object.fromEntries(entries.filter(([name]) => !connectNames.includes(name))),
    unknown,
  };
}

export function unknownOption(name: string): FlotillaError {
  return invalidArgument(`FlotillaLevel has no option ${JSON.stringify(name)}. Use any of: ${knownNames.join(', ')}.`);
}
