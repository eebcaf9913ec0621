/** Separates replicas of a partition that share a zone or host. */
import { againstRing, firstBy } from './choice.ts';
import type { Draft, DraftPartition, NodeIndex, DraftMove } from './draft.ts';
import type { MoveLinks } from './links.ts';

/**
 * Moves replicas to reduce label sharing: to a node below its quota, or in exchange for a partition whose sharing does
 * not increase. Terminates because each step reduces the total sharing. Returns whether anything moved.
 */
export function maybeSeparate(draft: Draft, links: MoveLinks): boolean {
  let separated = false;
  for (;;) {
    const gains = draft.partitions.map((partition) => separationsOf(draft, links, partition).gain);
    if (Math.max(0, ...gains) === 0) return separated;
    separateByGain(draft, links, gains);
    separated = true;
  }
}

/** Handles the largest gains first, so that smaller ones do not use up the quotas. `gains` has one per partition. */
function separateByGain(draft: Draft, links: MoveLinks, gains: number[]): void {
  for (let most = Math.max(...gains); most > 0; most = Math.max(...gains)) {
    for (const [i, partition] of draft.partitions.entries()) {
      if (gains[i] !== most) continue;
      // Earlier partitions may have used up a quota.
      const separations = separationsOf(draft, links, partition);
      if (separations.gain === most) separate(draft, links, { partition, steps: separations.steps });
      gains[i] = separationsOf(draft, links, partition).gain;
    }
  }
}

interface Separations {
  /** The reduction in `Draft.sharing`, or 0 if none is possible. */
  readonly gain: number;
  /** All steps that achieve it. */
  readonly steps: readonly DraftMove[];
}

function separationsOf(draft: Draft, links: MoveLinks, partition: DraftPartition): Separations {
  let gain = 0;
  let steps: DraftMove[] = [];
  for (const from of partition.holders) {
    const sharing = draft.sharing(partition, from);
    if (sharing === 0 || sharing < gain || !draft.takes(from)) continue;
    for (const alike of draft.takersByLabels) {
      const first = alike.find((to) => !partition.holders.includes(to));
      if (first === undefined) continue;
      const stepGain = sharing - draft.sharing(partition, first, from);
      if (stepGain <= 0 || stepGain < gain) continue;
      for (const to of alike) {
        if (partition.holders.includes(to)) continue;
        if (!isBelowQuota(draft, to) && !links.exists({ from: to, to: from })) continue;
        if (stepGain > gain) steps = [];
        gain = stepGain;
        steps.push({ from, to });
      }
    }
  }
  return { gain, steps };
}

interface Choice {
  readonly partition: DraftPartition;
  readonly steps: readonly DraftMove[];
}

/** Prefers a step without an exchange, then a source above its quota, the ring's proposal, and heavy to light. */
function separate(draft: Draft, links: MoveLinks, { partition, steps }: Choice): void {
  const step = firstBy(steps, [
    ({ to }) => Number(!isBelowQuota(draft, to)),
    ({ from }) => Number(draft.load(from) <= draft.quotaOf(from).most),
    (one) => againstRing(draft, partition, one),
    ({ from }) => -draft.excess(from),
    ({ to }) => draft.excess(to),
    ({ from }) => from,
    ({ to }) => to,
  ]);
  if (step === undefined) return;
  const back = { from: step.to, to: step.from };
  const other = isBelowQuota(draft, step.to) ? undefined : links.best(back);
  draft.move(partition, step);
  if (other !== undefined) draft.move(other, back);
}

function isBelowQuota(draft: Draft, node: NodeIndex): boolean {
  return draft.load(node) < draft.quotaOf(node).most;
}
