/** A replica changes its node's term stamp with every term, and trusts only stamps from its current leadership. */
import { describe, expect, test } from 'vitest';
import type { Message, Term } from '../../../../src/core/raft/types.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { at, heartbeat, heartbeatResponse, replica } from '../../../core/raft/member.ts';
import { World } from '../world.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];

/** Records the requests and declines them, so that a read tries every confirmer. */
class Stamps {
  current = 1;
  asked: NodeId[] = [];

  termEntered(): void {
    this.current += 1;
  }

  ask(nodeId: NodeId): boolean {
    this.asked.push(nodeId);
    return false;
  }
}

/** n1 leads term 1 and has the stamps of both followers. `stamps` are those of the `observed` node. */
async function started(observed: NodeId): Promise<{ world: World; stamps: Stamps }> {
  const world = await World.start();
  const stamps = new Stamps();
  for (const nodeId of [n1, n2, n3]) {
    world.stamps.set(nodeId, nodeId === observed ? stamps : new Stamps());
    world.host(nodeId);
  }
  await world.elect('n1');
  await world.ticks(5);
  return { world, stamps };
}

describe('a leader', () => {
  function confirmers(world: World, stamps: Stamps): NodeId[] {
    stamps.asked = [];
    world.get('n1', 'a');
    return stamps.asked;
  }

  test('forgets the stamp of a node that restarted', async () => {
    const { world, stamps } = await started(n1);
    expect(confirmers(world, stamps)).toEqual([n2, n3]);
    world.node('n1').peerRestarted(n2);
    expect(confirmers(world, stamps)).toEqual([n3]);
  });

  test('uses no stamp from its earlier term, even one that arrives late', async () => {
    const { world, stamps } = await started(n1);
    world.isLost = ({ message }) => message.type === 'HeartbeatResponse';
    world.node('n1').leadership.transfer(n2);
    (await world.elect('n2')).leadership.transfer(n1);
    const leader = await world.elect('n1');
    expect(confirmers(world, stamps)).toEqual([]);
    leader.receive(n2, { ...heartbeatResponse({ from: 2, term: 1 }), termStamp: 7 } as Message);
    leader.receive(n3, { ...heartbeatResponse({ from: 3, term: 3 }), termStamp: 7 } as Message);
    await world.settle();
    expect(confirmers(world, stamps)).toEqual([n3]);
  });
});

describe('a follower', () => {
  test('changes the stamp in the turn in which it enters a term, and when it stops', async () => {
    const { world, stamps } = await started(n2);
    const before = stamps.current;
    world.node('n2').receive(n3, heartbeat({ from: 3, to: 2, term: 2 }));
    world.node('n2').drive();
    expect(stamps.current).toBe(before + 1);
    world.node('n2').stop();
    expect(stamps.current).toBe(before + 2);
  });

  test('changes the stamp in the turn in which a snapshot brings a new term', async () => {
    const { world, stamps } = await started(n2);
    const follower = world.node('n2');
    const before = stamps.current;
    const ids = { from: replica(3), to: replica(2), term: 2 as Term, index: at(1), snapshotTerm: 1 as Term };
    const request = { type: 'InstallSnapshot', ...ids, configuration: follower.configuration() } as const;
    void follower.install({ partition: follower.partition, request, machineState: follower.machineState() });
    follower.drive();
    expect([follower.term, stamps.current]).toEqual([2, before + 1]);
  });

  test('sends no stamp with a response for a term that it has left', async () => {
    const { world, stamps } = await started(n2);
    const sent = new Map<number, number>();
    world.onSent = ({ from, message }) => {
      if (from === n2 && message.type === 'HeartbeatResponse') sent.set(message.term, message.termStamp);
    };
    world.node('n2').receive(n1, heartbeat({ from: 1, to: 2, term: 1 }));
    world.node('n2').receive(n3, heartbeat({ from: 3, to: 2, term: 2 }));
    await world.settle();
    expect(Object.fromEntries(sent)).toEqual({ 1: 0, 2: stamps.current });
  });
});

test('a sole voter changes the stamp in the tick in which it campaigns', async () => {
  const world = await World.start(['n1']);
  const stamps = new Stamps();
  world.stamps.set(n1, stamps);
  const voter = world.host(n1);
  world.now += 50;
  voter.tick();
  expect([voter.status().term, stamps.current]).toEqual([1, 2]);
});
