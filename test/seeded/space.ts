/** Stories for the bugs in how moves use disk space. Each is one calm round on small disks, which the seed sizes. */
import { expect } from 'vitest';
import { simulate } from '../tools/simulator/simulation.ts';
import type { SpacePlan } from '../tools/simulator/swarm-parameters.ts';
import type { Swarm } from '../tools/simulator/swarm.ts';
import { calmRound } from '../simulator/space/calm-round.ts';
import type { Story } from './story.ts';

/** Resolves with the violation, without its numbers. */
async function outcomeOf(seed: number, plan: Partial<SpacePlan>, swarm: Partial<Swarm> = {}): Promise<string> {
  const { violation } = await simulate({ seed, swarm: { ...calmRound(plan), ...swarm } });
  return violation?.message.replaceAll(/\d+/g, 'N') ?? 'holds';
}

const notRebuilt: unknown = expect.stringMatching(
  /^after nN was wiped, partition N is not rebuilt, although it fitted/,
);
const reserveUsed = 'a snapshot leaves nN N bytes of its reserve of N';

export const stories: readonly Story[] = [
  {
    bug: 'moves-ignore-space',
    title: 'one of four nodes is lost, and its replicas do not fit on the others',
    run: () => outcomeOf(2, { events: ['loss'] }),
    without: 'holds',
    planted: 'a copy leaves nN N bytes free instead of at least N after the loss of nN',
  },
  {
    bug: 'moves-in-flight-uncounted',
    title: 'a new node has the space for each of its replicas, but not for all',
    run: () => outcomeOf(6, { events: ['join'] }, { nodes: 3, reserve: 1, partitions: 6 }),
    without: 'holds',
    planted: 'a copy leaves nN N bytes free instead of at least N after the join of nN',
  },
  {
    bug: 'rebuild-needs-margin',
    title: 'a node with less than the margin to spare is wiped',
    run: () => outcomeOf(2, { events: ['wipe'] }, { nodes: 3 }),
    without: 'holds',
    planted: notRebuilt,
  },
  {
    bug: 'copy-size-uncompressed',
    title: 'a node whose data fits only when compressed is wiped',
    run: () => outcomeOf(2, { events: ['wipe'], compressedShare: 0.4 }, { nodes: 3 }),
    without: 'holds',
    planted: notRebuilt,
  },
  {
    bug: 'no-other-receiver',
    title: 'a node is drained, and only one of two others has the space for a replica',
    run: () => outcomeOf(3, { events: ['drain'] }, { nodes: 5 }),
    without: 'holds',
    planted: expect.stringMatching(/^during the drain of nN, partition N lacks a replica, although it takes/),
  },
  {
    bug: 'transfer-unwatched',
    title: 'a disk shrinks while it receives a snapshot',
    run: () => outcomeOf(1, { events: ['loss'], shrinkChance: 1 }),
    without: 'holds',
    planted: reserveUsed,
  },
  {
    bug: 'staged-chunks-uncounted',
    title: 'a snapshot reaches the reserve between two measurements',
    run: () => outcomeOf(1, { events: ['loss'], shrinkChance: 1 }),
    without: 'holds',
    planted: reserveUsed,
  },
];
