/** Sums sampled calls by caller, by key and by prefix. */
import { callerRows, routineSamples, type CallerGroup } from './caller-rows.ts';
import type { Measure, CallUsage } from './recent-calls.ts';
import { groupBy, sumOf, type Samples } from './samples.ts';

export interface Load extends Readonly<Record<Measure, number>> {
  /** The operation with the largest share. */
  readonly operation: string;
  readonly transactionKeys: number;
}

export interface CallerShare extends CallerGroup {
  readonly share: number;
}

export interface TargetLoad extends Load {
  readonly target: 'key' | 'prefix';
  readonly name: Buffer;
  readonly callers: readonly CallerShare[];
}

export interface LoadTables {
  readonly total: Load;
  readonly callers: readonly (CallerGroup & Load)[];
  readonly keys: readonly TargetLoad[];
  readonly ranges: readonly TargetLoad[];
  readonly watches: readonly TargetLoad[];
}

export interface TableLayout {
  readonly sort: Measure;
  readonly limit: number;
  /** The period that the samples cover. */
  readonly lastMs: number;
}

interface TargetGroup {
  readonly target: 'key' | 'prefix';
  readonly name: string;
  readonly samples: Samples;
  /** It gets only a row that is left over. */
  readonly isMinor?: boolean;
}

/** With fewer, a key that was called once could appear as hundreds of calls. */
const samplesMin = 4;
/** Without a hot key, the table would fill with arbitrary ones. */
const keyShareMin = 0.001;
/** A folder is not listed if one key or folder in it has this share, because that one says more. */
const dominantShare = 0.9;
/** The others are minor, or the many subfolders of one cause would displace all other causes. */
const majorSubfoldersMax = 3;
const folderDepthMax = 8;
const callersPerTargetMax = 3;

export function loadTables(samples: Samples, { sort, limit, lastMs }: TableLayout): LoadTables {
  const table = (groups: readonly TargetGroup[], measure: Measure): TargetLoad[] =>
    chooseRows(groups, measure, limit).map(({ target, name, samples: own }) => ({
      target,
      name: Buffer.from(name, 'latin1'),
      callers: callerShares(own, measure),
      ...loadOf(own, measure),
    }));
  const targeted = samples.filter(({ item }) => item.target !== 'none');
  const watched = targeted.filter(({ item }) => item.operation === 'watch');
  const total = loadOf(samples, sort);
  const callers = callerRows(samples, { measure: sort, limit, routine: routineSamples(samples, lastMs) });
  return {
    total,
    callers: callers.map(({ caller, samples: own }) => ({ ...caller, ...loadOf(own, sort) })),
    keys: table(keyGroups(targeted), sort).filter((row) => row[sort] >= keyShareMin * total[sort]),
    ranges: table(prefixGroups(targeted, sort), sort),
    watches: table([...prefixGroups(watched, 'watches'), ...keyGroups(watched)], 'watches'),
  };
}

export function callerShares(samples: Samples, measure: Measure): CallerShare[] {
  const total = sumOf(samples, measure);
  const groups = callerRows(samples, { measure, limit: callersPerTargetMax });
  return groups.map(({ caller, samples: own }) => ({ ...caller, share: sumOf(own, measure) / total }));
}

function chooseRows(groups: readonly TargetGroup[], measure: Measure, limit: number): TargetGroup[] {
  const ranked = largest(groups.filter(isSupported), measure, Infinity);
  const majorFirst = ranked.sort((one, other) => Number(one.isMinor ?? false) - Number(other.isMinor ?? false));
  return largest(majorFirst.slice(0, limit), measure, limit);
}

function loadOf(samples: Samples, measure: Measure): Load {
  const operations = groupBy(samples, ({ operation }) => operation);
  return {
    calls: sumOf(samples, 'calls'),
    read: sumOf(samples, 'read'),
    written: sumOf(samples, 'written'),
    cost: sumOf(samples, 'cost'),
    refusals: sumOf(samples, 'refusals'),
    watches: sumOf(samples, 'watches'),
    operation: largest(operations, measure, 1)[0]?.name ?? 'none',
    transactionKeys: samples.reduce((widest, { item }) => Math.max(widest, item.transactionKeys), 0),
  };
}

function keyGroups(samples: Samples): TargetGroup[] {
  const onKeys = samples.filter(({ item }) => item.target === 'key');
  return groupBy(onKeys, ({ name }) => name).map((group) => ({ target: 'key', ...group }));
}

/** The folder `name` and those below it. The root stands only for the calls on all keys, since the total has the rest. */
function prefixGroups(samples: Samples, measure: Measure, name = '', depth = 0): TargetGroup[] {
  const children = groupBy(samples, (usage) => (depth < folderDepthMax ? childOf(name, usage) : name));
  const direct = children.find((child) => child.name === name)?.samples ?? [];
  const folders = children.filter((child) => child.name !== name && isSupported(child));
  const below = largest(folders, measure, Infinity).flatMap((folder, rank) => {
    const groups = prefixGroups(folder.samples, measure, folder.name, depth + 1);
    return depth === 0 || rank < majorSubfoldersMax ? groups : groups.map((group) => ({ ...group, isMinor: true }));
  });
  if (depth === 0) {
    return [{ target: 'prefix', name, samples: direct.filter(({ item }) => item.target === 'prefix') }, ...below];
  }
  const dominantFrom = dominantShare * sumOf(samples, measure);
  const isDominated = [...folders, ...keyGroups(direct)].some((part) => sumOf(part.samples, measure) >= dominantFrom);
  return isDominated ? below : [{ target: 'prefix', name, samples }, ...below];
}

/**
 * The next folder of a target, or `parent` if it has none. A folder ends with `/` or `:`. For a key without either, such
 * as `job-17`, the first word stands in.
 */
function childOf(parent: string, { target, name }: CallUsage): string {
  const folder = /^[^/:]*[/:]/.exec(name.slice(parent.length))?.[0];
  if (folder !== undefined) return parent + folder;
  if (target === 'prefix') return name;
  return parent === '' ? (/^[^-_.\d]*[-_.]?/.exec(name)?.[0] ?? '') : parent;
}

function isSupported({ samples }: { readonly samples: Samples }): boolean {
  return samples.length >= samplesMin || samples.some(({ scale }) => scale === 1);
}

/** Omits the groups that have nothing of the measure. */
function largest<Group extends { readonly samples: Samples }>(
  groups: readonly Group[],
  measure: Measure,
  limit: number,
): Group[] {
  return groups
    .map((group) => ({ group, sum: sumOf(group.samples, measure) }))
    .filter(({ sum }) => sum > 0)
    .sort((one, other) => other.sum - one.sum)
    .slice(0, limit)
    .map(({ group }) => group);
}
