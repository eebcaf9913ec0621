/**
 * The parts of the world that a seed switches on, each independently of the others. A flag forces one. `draw-swarm.ts`
 * draws the cluster, its clients and its random faults.
 */
import { drawLiveness } from './liveness/plan.ts';
import { drawLoad, drawNeighbours } from './neighbours/plan.ts';
import { Random } from './random.ts';
import { drawShrunkenLimits } from './shrunken-limits.ts';
import { drawSmallDisks } from './space/plan.ts';
import type { Choices, Aim } from './swarm-parameters.ts';
import type { Swarm } from './swarm.ts';

export const shortSeconds = 15;
export const longSeconds = 60;

/** The share of the seeds that make each choice. The rare ones cost the most CPU time. */
const shares = {
  short: 0.6,
  sockets: 0.15,
  timed: 0.15,
  limits: 0.3,
  aim: 0.4,
  load: 0.08,
  neighbours: 0.01,
  liveness: 0.04,
  diskSpace: 0.08,
};

/** Returns the choices, the parameters that they need, and `given`. Each of these overrides the one before. */
export function drawChoices(seed: number, given: Partial<Swarm>): Choices & Partial<Swarm> {
  const chooses = (name: keyof typeof shares): boolean =>
    given.isBasic !== true && new Random(seed, `chooses ${name}`).chance(shares[name]);
  // A lasting fault needs a node to spare, a neighbour's bound holds only beside few clients, and increments of the
  // data of either would take minutes.
  const hasRoom = (given.nodes ?? 3) >= 3 && (given.clients ?? 0) <= 10 && given.archived !== true;
  // Small disks need the data to have a known size, so a seed does not combine them with the three that add their own.
  const mayAddData = hasRoom && given.smallDisks !== true;
  const drawn: Choices = {
    seconds: chooses('short') ? shortSeconds : longSeconds,
    sockets: chooses('sockets'),
    timed: chooses('timed'),
    limits: chooses('limits') ? drawShrunkenLimits(new Random(seed)) : {},
    aim: chooses('aim') ? drawAim(new Random(seed, 'aim')) : undefined,
    load: undefined,
    neighbours: mayAddData && chooses('neighbours') ? 'any' : undefined,
    liveness: mayAddData && chooses('liveness') ? 'any' : undefined,
    smallDisks: false,
  };
  const { neighbours, liveness } = { ...drawn, ...given };
  const hasLoad = mayAddData && chooses('load');
  const addsData = hasLoad || (neighbours ?? liveness ?? given.load) !== undefined;
  const mayMove = given.clusterChangeEveryMs !== 0;
  const smallDisks = given.smallDisks ?? (hasRoom && mayMove && !addsData && chooses('diskSpace'));
  return {
    ...drawn,
    ...(smallDisks && { smallDisks, ...drawSmallDisks(seed) }),
    ...(liveness !== undefined && drawLiveness(seed, liveness)),
    ...(hasLoad && drawLoad(seed)),
    ...(neighbours !== undefined && drawNeighbours(seed, neighbours)),
    ...given,
  };
}

export function describeChoices(swarm: Swarm): string {
  const limits = Object.entries(swarm.limits).flatMap(([section, values]) =>
    Object.entries(values).map(([name, value]) => `${section}.${name}=${String(value)}`),
  );
  const chosen = [
    `${swarm.seconds} s of faults`,
    swarm.sockets && 'production transport',
    swarm.timed && 'work takes time',
    swarm.aim && 'faults aim',
    swarm.load && `load ${swarm.load.name}`,
    swarm.neighbours && 'a neighbour',
    swarm.space && (swarm.space.compressedShare < 1 ? 'small disks with compression' : 'small disks'),
    swarm.splits && 'splits',
    swarm.zoned && 'zones',
    swarm.coldReads && 'prefetches',
    swarm.archived && 'increments',
    swarm.transactional && 'transactions',
    ...swarm.protocols,
    ...limits,
  ];
  return chosen.filter((words) => typeof words === 'string').join(', ');
}

function drawAim(random: Random): Aim {
  return {
    kindsShare: random.between(0.2, 0.8),
    everyMs: random.magnitude(2000, 8000),
    lostShare: random.chance(0.5) ? random.magnitude(0.005, 0.05) : 0,
  };
}
