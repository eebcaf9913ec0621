/** Stories for the seeded bugs in the scheduler. Two drive its queue of requests, and two run a load beside a neighbour. */
import { Pace } from '../../src/cluster/scheduler/pace.ts';
import { RequestQueue } from '../../src/cluster/scheduler/request-queue.ts';
import { defaults } from '../../src/config/config.ts';
import type { LoadName } from '../tools/simulator/neighbours/loads.ts';
import { simulate } from '../tools/simulator/simulation.ts';
import { besideNeighbour } from '../simulator/kept-seeds.ts';
import type { Story } from './story.ts';

/** A queue in which time stands still, and a function that sends it a request. */
function requestQueue() {
  const clock = { monotonicMs: () => 0, wallMs: () => 0, after: () => () => undefined };
  const queue = new RequestQueue({
    clock,
    pace: new Pace({ clock, schedule: () => undefined }),
    limits: defaults.limits,
    waitingReads: () => 0,
    wake: () => undefined,
  });
  const send = (owner: string, cost: number, start: () => void): void => {
    const account = { owner, client: '', connection: '' };
    const work = { cost, readsRanges: false };
    queue.begin(account);
    if (queue.maybeStart(account, work)) start();
    else queue.wait({ account, ...work, giveUpAt: Infinity, start, refuse: () => undefined });
  };
  return { queue, send };
}

async function brokenRule(name: LoadName, partitions: number): Promise<string> {
  const load = { name, callers: 'owners', burstScale: 1 } as const;
  const { violation } = await simulate({ seed: 1, swarm: { ...besideNeighbour, neighbours: name, load, partitions } });
  return violation?.rule ?? 'none';
}

export const stories: readonly Story[] = [
  {
    bug: 'cheapest-step-first',
    title: 'a costly request waits while cheap ones keep arriving',
    run() {
      const { queue, send } = requestQueue();
      let waiting = 0;
      let outcome = 'starves';
      for (let turn = 0; turn < 20; turn += 1) {
        const arrivals = 2000 - waiting;
        waiting += arrivals;
        for (let sent = 0; sent < arrivals; sent += 1) send('cheap', 1, () => (waiting -= 1));
        if (turn === 0) send('costly', 250, () => (outcome = 'starts'));
        queue.turn(false);
      }
      return outcome;
    },
    without: 'starts',
    planted: 'starves',
  },
  {
    bug: 'turn-unlimited',
    title: '2,000 requests arrive in one turn',
    run() {
      const { send } = requestQueue();
      let started = 0;
      for (let sent = 0; sent < 2000; sent += 1) send('flood', 1, () => (started += 1));
      return started < 2000 ? 'some wait' : 'all start';
    },
    without: 'some wait',
    planted: 'all start',
  },
  {
    bug: 'slot-held-across-network',
    title: 'every node scans the partitions of the others',
    run: () => brokenRule('scan', 3),
    without: 'none',
    planted: 'starvation',
  },
  {
    bug: 'work-unscheduled',
    title: '1,000 leases are revoked at once',
    run: () => brokenRule('revoke', 12),
    without: 'none',
    planted: 'election',
  },
];
