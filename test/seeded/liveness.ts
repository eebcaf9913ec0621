/** Stories for the bugs that keep a cluster from healing. Most are small simulations with a lasting fault. */
import { expect } from 'vitest';
import type { NodeId } from '../../src/core/ports/ids.ts';
import { Random } from '../tools/simulator/random.ts';
import { simulate } from '../tools/simulator/simulation.ts';
import type { Swarm } from '../tools/simulator/swarm.ts';
import { putBytes } from '../tools/simulator/workload/client.ts';
import { Nodes } from '../server/node/world.ts';
import { plain } from '../simulator/kept-seeds.ts';
import type { Story } from './story.ts';

const small: Partial<Swarm> = {
  ...plain,
  nodes: 3,
  replicationFactor: 3,
  reserve: 0,
  partitions: 1,
  clients: 1,
  leased: false,
  seconds: 8,
  faults: ['clock jump'],
  emptyEveryMs: 0,
  lowDiskEveryMs: 0,
  scrubBytesPerSecondMax: 1_000_000,
};

/** Resolves with the violation, without its numbers. */
async function outcomeWith(swarm: Partial<Swarm>): Promise<string> {
  const { violation } = await simulate({ seed: 1, swarm: { ...small, ...swarm } });
  return violation?.message.split(',')[0]?.replaceAll(/\d+/g, 'N') ?? 'heals';
}

export const stories: readonly Story[] = [
  {
    bug: 'repair-outrun',
    title: 'a wiped node is rebuilt under steady writes',
    run: () => outcomeWith({ liveness: 'wiped', logBytesMax: 1000, snapshotBytesPerSecondMax: 64 * 1024 }),
    without: 'heals',
    planted: 'work that the core allows does not end while nN is wiped',
  },
  {
    bug: 'mute-leader-trusted',
    title: 'the leader of an idle partition cannot dial its followers',
    run: () => outcomeWith({ liveness: 'mute', partitions: 3, quiesceTicks: 1 }),
    without: 'heals',
    planted: 'partition N took no write for N ms while nN is mute',
  },
  {
    bug: 'long-frame-unconfirmed',
    title: 'a value needs five seconds on the link to a follower',
    run: () => outcomeWith({ liveness: 'thin', logBytesMax: 1e8, logKeepEntries: 1e6 }),
    without: 'heals',
    planted: expect.stringMatching(/^a value of N bytes/),
  },
  {
    bug: 'backed-up-leader-followed',
    title: 'forwarded writes fill the links to a leader that receives slowly',
    async run() {
      const nodes = await Nodes.start({ sockets: true });
      const { world } = nodes;
      await nodes.lead('n1');
      const options = { ...world, random: new Random(1) };
      for (const follower of ['n2', 'n3'] as NodeId[]) {
        world.sockets!.wire(follower, 'n1' as NodeId).bytesPerSecond = 20_000;
      }
      // Short frames let some acknowledgements through all the time, so the leader never misses its quorum.
      for (let round = 0; round < 200 && nodes.leaders().includes('n1'); round += 1) {
        for (const follower of ['n2', 'n3']) void putBytes(options, nodes.node(follower), Buffer.from('key'), 4000);
        await nodes.run(100);
      }
      return nodes.leaders().includes('n1') ? 'n1 still leads' : 'n1 is replaced';
    },
    without: 'n1 is replaced',
    planted: 'n1 still leads',
  },
];
