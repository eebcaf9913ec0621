export interface SequenceBounds {
  /** The sequence overwrites this many keys in turn. */
  readonly keyCount: number;
  /** The writes that were acknowledged before the backup began. */
  readonly least: number;
  /** The writes that had begun when it ended. */
  readonly most: number;
}

/**
 * Says how the numbers in a backup differ from every permitted prefix of the sequence 0, 1, 2 and so on, or returns
 * undefined. After a prefix, the keys hold exactly its last `keyCount` numbers.
 */
export function findGap(numbers: readonly number[], { keyCount, least, most }: SequenceBounds): string | undefined {
  const found = numbers.toSorted((one, other) => one - other);
  const length = (found.at(-1) ?? -1) + 1;
  const first = Math.max(0, length - keyCount);
  if (found.length !== length - first || found.some((number, at) => number !== first + at)) {
    return `holds the writes ${found.join(', ')}, which are not a prefix of the sequence`;
  }
  if (length < least) return `holds ${length} writes, but ${least} were acknowledged before it began`;
  return length > most ? `holds ${length} writes, but only ${most} have begun` : undefined;
}
