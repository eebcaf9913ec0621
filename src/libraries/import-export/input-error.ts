/** Where an object begins in the input. */
export interface InputPosition {
  readonly line: number;
  /** Set unless the object is the first on its line. etcd writes all keys on one line. */
  readonly column?: number | undefined;
}

/** Input that cannot be imported. The message is one or more sentences that do not name the file. */
export class InputError extends Error {
  override readonly name = 'InputError';
  readonly place: InputPosition | undefined;

  constructor(message: string, place?: InputPosition) {
    super(message);
    this.place = place;
  }
}

const unknownFormatStart = 'Unknown format';

export function unknownFormat(finding: string, place?: InputPosition): InputError {
  return new InputError(
    `${unknownFormatStart}: ${finding}. Import reads the JSON of "flotilla export", "flotilla scan --json", ` +
      '"etcdctl get --prefix -w json" and "consul kv export", but no etcd or Consul snapshots.',
    place,
  );
}

/** Whether the error is from `unknownFormat`: the input is no dump at all, as opposed to a damaged one. */
export function isUnknownFormat({ message }: InputError): boolean {
  return message.startsWith(unknownFormatStart);
}

/** Quotes the start of a user's text for a message. */
export function quoted(text: string | Buffer): string {
  const shownMax = 60;
  const start = typeof text === 'string' ? text : text.toString('utf8', 0, 4 * shownMax);
  return JSON.stringify(text.length > shownMax ? `${start.slice(0, shownMax)}…` : start);
}
