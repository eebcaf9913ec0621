/**
 * Groups sampled calls into rows of callers, and ranks them. Clients choose their names, so an owner could hide among
 * many small rows. Owners are therefore ranked by their sums first, and no owner's rows displace another owner.
 */
import { callerText, ownerOf, programOf, type CallerId } from './caller.ts';
import type { Measure } from './recent-calls.ts';
import { groupBy, sumOf, type Samples } from './samples.ts';

/** One client, or several of one owner. Then only the parts that they have in common are set. */
export interface CallerGroup extends CallerId {
  readonly clients: number;
}

export interface CallerRanking {
  readonly measure: Measure;
  readonly limit: number;
  /** These count in the figures, but decide the order only between rows that are otherwise equal. */
  readonly routine?: ReadonlySet<Samples[number]>;
}

/** Of an owner with more clients, only the heavy ones are listed by themselves. The others add up by program. */
const separateClientsMax = 8;
const statusOperations = new Set(['cluster', 'auth', 'page']);
/** An open console makes about four status requests per second. */
const routinePerSecondMax = 20;
/** A shorter period gets as many, because loading the console is a burst. */
const routineMsMin = 10_000;

export function callerRows(samples: Samples, ranking: CallerRanking): { caller: CallerGroup; samples: Samples }[] {
  const { measure, limit } = ranking;
  const owners = ranked(divide(samples, ownerOf), ranking).slice(0, limit);
  let spareRows = limit - owners.length;
  return owners.flatMap((owner) => {
    const groups = ranked(groupsOf(owner, measure), ranking);
    const separate = Math.min(spareRows, groups.length - 1);
    spareRows -= separate;
    const rows = [...groups.slice(0, separate), groups.slice(separate).flat()];
    return ranked(rows, ranking).map((own) => ({ caller: commonTo(own), samples: own }));
  });
}

/**
 * The status requests of the owners that make few, as a console or a command does. They would lead the report of a quiet
 * cluster. The route and the owner's rate decide, and never a name, so a caller cannot hide its load this way.
 */
export function routineSamples(samples: Samples, lastMs: number): ReadonlySet<Samples[number]> {
  const callsMax = (routinePerSecondMax * Math.max(lastMs, routineMsMin)) / 1000;
  const status = samples.filter(({ item }) => statusOperations.has(item.operation));
  return new Set(divide(status, ownerOf).flatMap((own) => (sumOf(own, 'calls') <= callsMax ? own : [])));
}

/** The heavy clients of an owner, and its other clients by program. If those are many, the light ones form one group. */
function groupsOf(owner: Samples, measure: Measure): Samples[] {
  const heavyFrom = sumOf(owner, measure) / separateClientsMax;
  const joinLight = (groups: Samples[], nameOf: (caller: CallerId) => string): Samples[] => {
    if (groups.length <= separateClientsMax) return groups;
    const light = groups.filter((own) => sumOf(own, measure) < heavyFrom).flat();
    return [...groups.filter((own) => sumOf(own, measure) >= heavyFrom), ...divide(light, nameOf)];
  };
  return joinLight(joinLight(divide(owner, callerText), programOf), () => '');
}

function divide(samples: Samples, nameOf: (caller: CallerId) => string): Samples[] {
  return groupBy(samples, ({ caller }) => nameOf(caller)).map((group) => group.samples);
}

/** Omits the groups that have nothing of the measure. */
function ranked(groups: readonly Samples[], { measure, routine }: CallerRanking): Samples[] {
  const weigh = (group: Samples): { group: Samples; sum: number; weight: number } => {
    const counted = group.filter((sample) => routine?.has(sample) !== true);
    return { group, sum: sumOf(group, measure), weight: sumOf(counted, measure) };
  };
  return groups
    .map(weigh)
    .filter(({ sum }) => sum > 0)
    .sort((one, other) => other.weight - one.weight || other.sum - one.sum)
    .map(({ group }) => group);
}

function commonTo(samples: Samples): CallerGroup {
  const distinct = (partOf: (caller: CallerId) => string): Set<string> =>
    new Set(samples.map(({ item }) => partOf(item.caller)));
  const common = (partOf: (caller: CallerId) => string): string => {
    const [first = '', second] = distinct(partOf);
    return second === undefined ? first : '';
  };
  return {
    tokenId: common(({ tokenId }) => tokenId),
    address: common(({ address }) => address),
    client: common(({ client }) => client) || common(programOf),
    clients: distinct(callerText).size,
  };
}
