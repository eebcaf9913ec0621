/**
 * Background load takes all the processor time that it can get, so a node starts several times slower beside it. Until
 * the node listens, the others cannot tell it from a stopped one, so load in that time tests nothing new.
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TestNode } from '../../../src/testing/cluster.ts';

let pause: Promise<void> | undefined;
let startingNodes = 0;

/** For a workload that a timer drives: whether `pauseLoadUntilListening` is waiting for a node. */
export const isNodeStarting = () => startingNodes > 0;

/** A workload awaits this before each of its rounds. */
export const loadResumed = () => pause;

/** Pauses the load while a test only waits for a timer of the client or a node. */
export const pauseLoad = (ms: number) => (pause = sleep(ms));

/** Awaits `ready`, and pauses the load until the node's peer port is open. The node rejoins and catches up under load. */
export async function pauseLoadUntilListening({ peer }: TestNode, ready: Promise<void>) {
  const start = { hasEnded: false };
  const listening = async () => {
    startingNodes += 1;
    while (!start.hasEnded && !(await accepts(peer))) await sleep(20);
    startingNodes -= 1;
  };
  pause = listening();
  await ready.finally(() => (start.hasEnded = true));
}

async function accepts(address: string) {
  const [host, port] = address.split(':');
  const socket = connect(Number(port), host);
  try {
    await once(socket, 'connect');
    return true;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}
