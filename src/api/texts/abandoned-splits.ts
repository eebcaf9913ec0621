/** Describes an abandoned split in the same words for events, commands and the console. */
interface AbandonedSplitFacts {
  readonly partition: number;
  readonly child: number;
  readonly cause?: string | undefined;
}

const endings: Readonly<Record<string, string>> = {
  cancelled: 'was cancelled',
  disk: 'was abandoned, because a node was running out of disk space',
};

export function describeAbandoned({ partition, child, cause = '' }: AbandonedSplitFacts): string {
  return `the split of partition ${partition} into ${partition} and ${child} ${endings[cause] ?? 'was abandoned'}`;
}
