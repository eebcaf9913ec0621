/** A restarting node first asks its peers whether they have seen a later start than its disk knows. */
import { describe, expect, test } from 'vitest';
import { supportedLevel } from '../../../../src/core/feature-levels.ts';
import { hostAndPort } from '../../../../src/base/addresses.ts';
import { encodeBootstrapList } from '../../../../src/cluster/map/bootstrap-list.ts';
import { encodeMapChange } from '../../../../src/cluster/map/records.ts';
import { silentLogger } from '../../../../src/base/logger.ts';
import type { TransportBinding } from '../../../../src/server/node/parts.ts';
import {
  canRebuild,
  findStaleCopy,
  otherMembers,
  type StaleCopyOptions,
} from '../../../../src/server/node/lifecycle/stale-copy.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { newIdentity, SimIdentity } from '../../../tools/simulator/world/disk-identity.ts';
import { bootstrap } from '../../../cluster/bootstrap/initial-members.ts';
import { nodeRecord, ofNodes, ofPartitions, partitionRecord } from '../../../cluster/metadata/samples.ts';
import { overTheWire } from '../../../cluster/routing/router-world.ts';
import { settle, VirtualClock } from '../../../cluster/virtual-clock.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];
const oldCopyWaitMs = 1000;
const own = { startCount: 5, nonce: 'mine' };
const formation = { phase: 'formed', clusterId: 'c'.repeat(32), founding: encodeBootstrapList(bootstrap(3)) } as const;

function identityOf(stored: Partial<typeof newIdentity> = {}): SimIdentity {
  return new SimIdentity({
    self: { nodeId: n1, clusterName: 'demo', nonce: own.nonce },
    // This start counts one higher.
    stored: { ...newIdentity, startCount: own.startCount - 1, formation, ...stored },
    save: () => undefined,
  });
}

type Answer = () => unknown;

/** The start of n1 that each peer has seen. Peers that are not listed are unreachable. */
class World {
  readonly clock = new VirtualClock();
  readonly identity = identityOf();
  readonly events: string[] = [];
  readonly answers = new Map<NodeId, Answer>();
  binding!: TransportBinding;
  /** `waiting` as long as nothing is known. */
  found: string | undefined = 'waiting';

  async start(answers: readonly (readonly [NodeId, Answer])[], liveCopy?: StaleCopyOptions['liveCopy']): Promise<this> {
    for (const [peer, answer] of answers) this.answers.set(peer, answer);
    void findStaleCopy({
      identity: this.identity,
      members: otherMembers(this.identity).map(({ nodeId, peer }) => ({ nodeId, ...hostAndPort(peer) })),
      startTransport: (binding) => {
        this.binding = binding;
        return Promise.resolve({
          setPeers: (peers) => {
            this.events.push(`dials ${peers.map(({ nodeId, port }) => `${nodeId}:${port}`).join(' ')}`);
            for (const peer of this.answers.keys()) binding.handlers.onPeerUp(peer);
          },
          connected: (peer) => this.answers.has(peer),
          request: async (peer, kind) => {
            this.events.push(`${kind} of ${peer}`);
            return overTheWire(await this.answers.get(peer)?.());
          },
          close: () => Promise.resolve(void this.events.push('closed')),
        });
      },
      clock: this.clock,
      limits: { oldCopyWaitMs },
      logger: silentLogger,
      liveCopy,
    }).then((found) => {
      this.found = found;
    });
    await settle();
    await settle();
    return this;
  }
}

const seen = (incarnation: number, nonce: string): Answer => {
  return () => ({ seen: { incarnation, nonce } });
};
const thisStart = seen(own.startCount, own.nonce);
const nothing: Answer = () => ({ seen: null });

describe('a current directory', () => {
  test('is accepted as soon as all members have responded, over connections without a cluster id', async () => {
    const world = await new World().start([
      [n2, thisStart],
      [n3, nothing],
    ]);
    expect(world.found).toBeUndefined();
    expect(world.events).toEqual(['dials n2:7102 n3:7103', 'member.seen of n2', 'member.seen of n3', 'closed']);
    expect(world.binding.self).toEqual({ nodeId: 'n1', ...own, clusterId: undefined, featureLevel: supportedLevel });
    expect(world.binding.acceptsAnyVersion).toBe(true);
    expect(world.clock.pendingTimers()).toBe(0);
  });

  test('is accepted after the wait if the reachable members know of no later start', async () => {
    const world = await new World().start([[n2, thisStart]]);
    await world.clock.advance(oldCopyWaitMs - 1);
    expect([world.found, world.events.includes('closed')]).toEqual(['waiting', false]);
    await world.clock.advance(1);
    expect([world.found, world.events.at(-1)]).toEqual([undefined, 'closed']);
  });

  test('needs no check in a cluster of one', async () => {
    const alone = identityOf({ formation: { ...formation, founding: encodeBootstrapList(bootstrap(1)) } });
    expect(otherMembers(alone)).toEqual([]);
    const startTransport = (): Promise<never> => Promise.reject(new Error('it listens'));
    const options = { clock: new VirtualClock(), limits: { oldCopyWaitMs }, logger: silentLogger };
    expect(await findStaleCopy({ ...options, identity: alone, members: [], startTransport })).toBeUndefined();
  });
});

describe('a stale copy', () => {
  test.each([
    ['a later start', seen(6, 'other'), 'n3 has seen start 6 of this node, but this data directory is from start 5'],
    ['another start of the same count', seen(5, 'other'), 'n3 has seen another start 5 of this node'],
  ])('is detected by %s, even if other members are unreachable', async (_, answer, reason) => {
    const world = await new World().start([[n3, answer]]);
    expect([world.found, world.events.at(-1)]).toEqual([expect.stringContaining(reason), 'closed']);
  });

  test('is detected by one member, although no other knows of the later start', async () => {
    const world = await new World().start([
      [n2, thisStart],
      [n3, seen(6, 'other')],
    ]);
    expect(world.found).toContain('n3 has seen start 6');
  });

  test('is detected by a member that could not respond at first', async () => {
    let starting = true;
    const world = await new World().start([
      [n2, thisStart],
      [n3, () => (starting ? Promise.reject(new Error('the node is starting')) : seen(6, 'other')())],
    ]);
    expect(world.found).toBe('waiting');
    starting = false;
    await world.clock.advance(50);
    expect(world.found).toContain('n3 has seen start 6');
  });

  test('is detected by a member that starts during the wait', async () => {
    const world = await new World().start([[n2, thisStart]]);
    world.answers.set(n3, seen(6, 'other'));
    world.binding.handlers.onPeerUp(n3);
    await world.clock.advance(1);
    expect(world.found).toContain('n3 has seen start 6');
  });
});

describe('a live copy', () => {
  const liveCopy = { canRebuild: true, onWaiting: () => undefined };
  const bothRespond = [
    [n2, thisStart],
    [n3, thisStart],
  ] as const;

  test('waits for every member without a time limit, and is then quarantined', async () => {
    const world = await new World().start([[n2, thisStart]], liveCopy);
    await world.clock.advance(100 * oldCopyWaitMs);
    expect(world.found).toBe('waiting');
    world.answers.set(n3, thisStart);
    world.binding.handlers.onPeerUp(n3);
    await world.clock.advance(1);
    expect(world.found).toContain('copied from a node that had not stopped cleanly');
  });

  test('is kept if the members cannot rebuild the node', async () => {
    const world = await new World().start(bothRespond, { ...liveCopy, canRebuild: false });
    expect(world.found).toBeUndefined();
  });

  test('can be rebuilt only if every group keeps a majority without it', () => {
    const withReplicasOn = (...hosts: string[]): SimIdentity =>
      identityOf({ map: JSON.stringify(encodeMapChange(ofPartitions([partitionRecord(1, 2, hosts), 9]))) });
    expect(canRebuild(withReplicasOn('n1', 'n2', 'n3'))).toBe(true);
    expect(canRebuild(withReplicasOn('n1', 'n2'))).toBe(false);
  });

  test("is accepted if one peer's directory was copied too, although the next peer's was not", async () => {
    const world = await new World().start(
      [
        [n2, () => ({ seen: own, copied: true })],
        [n3, thisStart],
      ],
      liveCopy,
    );
    expect(world.found).toBeUndefined();
  });

  test("is accepted after the usual wait if a peer's directory was copied too", async () => {
    const world = await new World().start([[n2, () => ({ seen: own, copied: true })]], liveCopy);
    await world.clock.advance(oldCopyWaitMs);
    expect(world.found).toBeUndefined();
  });
});

test('during the check, the node reports the starts that it has seen and serves nothing else', async () => {
  const world = await new World().start([]);
  const ask = (kind: string): Promise<unknown> => world.binding.handlers.onRequest(n2, kind, null, 'main');
  expect(await ask('member.seen')).toEqual({ seen: null });
  world.identity.savePeer(n2, { startCount: 3, nonce: 'theirs' });
  expect(await ask('member.seen')).toEqual({ seen: { incarnation: 3, nonce: 'theirs' } });
  await expect(ask('forward')).rejects.toThrow('about to start');
});

test('the other members are the initial and later ones at their current addresses, without removed ones', () => {
  const change = ofNodes(
    [nodeRecord('n2', { peer: 'elsewhere:1' }), 9],
    [nodeRecord('n3', { standing: 'removed' }), 10],
    [nodeRecord('n4'), 11],
  );
  const identity = identityOf({ map: JSON.stringify(encodeMapChange(change)) });
  expect(otherMembers(identity).map(({ nodeId, peer }) => [nodeId, peer])).toEqual([
    ['n2', 'elsewhere:1'],
    ['n4', expect.any(String)],
  ]);
  expect(otherMembers(identityOf({ formation: { phase: 'unformed' } }))).toEqual([]);
});
