/**
 * Counts the round trips between nodes that a service call makes one after another. Three production nodes run on
 * virtual time, where only the network is slow, so a call's time divided by the round trip is the count. A fraction
 * other than a half shows a wait for a timer. The client's own trip to the node is not included.
 */
import { hash } from 'node:crypto';
import { expect } from 'vitest';
import type { ComposedNode } from '../../../../src/server/node/composition.ts';
import type { KvService } from '../../../../src/server/service/kv-service.ts';
import { TrafficWorld } from '../../../tools/simulator/traffic/world.ts';

export const roundTripMs = 60;
/** Long enough for the background work of earlier calls to end. */
const pauseMs = 10 * roundTripMs;

export interface Scene {
  /** The node that gets the call, and its service. */
  readonly node: ComposedNode;
  readonly kv: KvService;
  /** Unique to this scene. As a prefix, it spans all partitions. A lock of this name is in the home partition. */
  readonly name: string;
  /** A prefix whose keys are all in one partition, the home. */
  readonly home: string;
  /** A prefix in a partition led by neither the home's leader nor the other node, if there is such a partition. */
  readonly away: string;
}

/** Prepares a call, which is not counted, and returns it. The call should assert its outcome. */
export type Scenario = (scene: Scene) => Promise<Call> | Call;
type Call = () => Promise<unknown>;

type TripsByNode = readonly [atLeaderOfHome: number, atOtherNode: number];

/** With one partition, and with twelve whose leaders are spread evenly. */
interface Trips {
  readonly one: TripsByNode;
  readonly twelve: TripsByNode;
}

/** Starts both clusters, which the tests of a file share. Each test may count one scenario. */
export async function startTripCounter(): Promise<(scenario: Scenario) => Promise<Trips>> {
  const one = await startWorld(1);
  const twelve = await startWorld(12);
  return async (scenario) => ({
    one: await countAtBothNodes(one, scenario),
    twelve: await countAtBothNodes(twelve, scenario),
  });
}

async function startWorld(partitions: number): Promise<TrafficWorld> {
  const world = new TrafficWorld({ nodes: 3, partitions, roundTripMs });
  await world.start();
  await world.settle();
  return world;
}

async function countAtBothNodes(world: TrafficWorld, scenario: Scenario): Promise<TripsByNode> {
  return [
    await count(world, sceneAt(world, 'leader'), scenario),
    await count(world, sceneAt(world, 'other'), scenario),
  ];
}

function sceneAt(world: TrafficWorld, place: 'leader' | 'other'): Scene {
  // A test's keys, and so their partitions, do not depend on the tests that ran before it.
  const name = hash('sha256', `${expect.getState().currentTestName} ${place}`).slice(0, 8);
  const home = `{${name}}/`;
  const leader = world.leaderOf(Buffer.from(home));
  const [other, third] = world.nodes().filter((node) => node !== leader) as [ComposedNode, ComposedNode];
  const candidates = Array.from({ length: 100 }, (_, number) => `{${name}-${number}}/`);
  const away = candidates.find((prefix) => world.leaderOf(Buffer.from(prefix)) === third) ?? `{${name}-away}/`;
  const node = place === 'leader' ? leader : other;
  return { node, kv: node.kv, name, home, away };
}

function count(world: TrafficWorld, scene: Scene, scenario: Scenario): Promise<number> {
  const { clock } = scene.node.servicePorts;
  const run = async (): Promise<number> => {
    await world.sleep(pauseMs);
    const call = await scenario(scene);
    await world.sleep(pauseMs);
    const startedAt = clock.monotonicMs();
    await call();
    return Number(((clock.monotonicMs() - startedAt) / roundTripMs).toFixed(1));
  };
  return world.complete(run());
}
