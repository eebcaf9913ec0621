/** A period in which clients use only some hot keys and nodes, so that other groups quiesce and are later woken. */
import type { Random } from '../random.ts';

export interface Focus<Node> {
  readonly keys: readonly string[];
  /** The nodes that clients use, unless they are redirected or find a node down. */
  readonly nodes: readonly Node[];
  /** Clients only read, because a write would wake a quiesced group. */
  readonly reads: boolean;
  readonly endsAt: number;
}

/** With fewer keys, so many operations would overlap that the linearizability check becomes slow. */
const keysMin = 2;

interface Candidates<Node> {
  readonly keys: readonly string[];
  readonly nodes: readonly Node[];
  readonly now: number;
}

/** The mean duration is `spellMs`. With 0, clients use all keys and nodes for the whole run. */
export function drawFocus<Node>(random: Random, spellMs: number, { keys, nodes, now }: Candidates<Node>): Focus<Node> {
  if (spellMs === 0) return { keys, nodes, reads: false, endsAt: Infinity };
  return {
    keys: random.shuffle(keys).slice(0, random.whole(Math.min(keysMin, keys.length), keys.length)),
    nodes: random.shuffle(nodes).slice(0, random.whole(1, nodes.length)),
    reads: false,
    endsAt: now + random.exponential(spellMs),
  };
}

/**
 * Tests a leader that was just cut off. Clients first avoid it for long enough that the others elect a leader and
 * accept writes, and then read the same keys from it.
 */
export function focusesForIsolatedLeader<Node>(
  random: Random,
  node: Node,
  { keys, nodes, now }: Candidates<Node>,
): readonly [Focus<Node>, Focus<Node>] {
  const others = nodes.filter((other) => other !== node);
  // Between the first election and the time at which a quiesced leader notices (`silenceTimeoutMs`).
  const backAt = now + random.between(800, 3000);
  return [
    { keys, nodes: others, reads: false, endsAt: backAt },
    { keys, nodes: [node], reads: true, endsAt: backAt + random.between(300, 1000) },
  ];
}
