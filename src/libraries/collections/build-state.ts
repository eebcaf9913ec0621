/** The key that says whether an index is built, and how far its build has come. Its JSON is a stored format. */
import { randomUUID } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import { sleep } from '../../base/real-timers.ts';
import type { CallOptions, Entry } from '../../client/connect.ts';
import { Deadline } from '../common/deadline.ts';
import { refusal } from '../common/errors.ts';
import { maybeJson } from '../common/json.ts';
import { latest } from '../common/latest.ts';
import { createCatalogIfEmpty, maybeChangeIndex, readIndex, type CollectionHome } from './catalog.ts';
import type { CollectionDefinition } from './definition.ts';
import { fieldValues, isAmbiguous, isNested } from './fields.ts';
import { announcementMs } from './index-list.ts';
import type { IndexKeys } from './layout.ts';
import { lacksRecords } from './missing-records.ts';

/** A build first visits the records, and then the entries. `after` is the last key that it has visited. */
export interface BuildPosition {
  readonly pass: 'records' | 'entries';
  readonly after?: string;
}

export interface BuildState {
  /** Lookups may use the index. */
  readonly built: boolean;
  /** Version 0.3 does not write it. Its builds left wrong entries in place, and did not look into nested fields. */
  readonly version?: typeof buildVersion;
  /** Only for an index with an ambiguous path: whether a build that reads it as `fieldValues` does has begun or finished. */
  readonly arraySizes?: 'building' | 'built' | undefined;
  /** The same for a build of version 0.5. It matters only until `arraySizes` is `built`. */
  readonly ownFields?: 'building' | 'built' | undefined;
  /** Only for several fields, and with a catalog: whether a build that adds partial entries has begun or finished. */
  readonly absentFields?: 'building' | 'built' | undefined;
  /** Absent once the build has finished. */
  readonly position?: BuildPosition | undefined;
}

export interface StoredBuild {
  readonly state: BuildState;
  readonly etag: string;
  /** As in the writers' list. */
  readonly listing: string;
  /** Every writer keeps partial entries, and no build has begun to add those of the older records. */
  readonly lacksAbsent: boolean;
}

/** What lookups may assume about a built index. */
export interface BuiltIndex {
  /** It has the records that lack a later field. */
  readonly hasAbsent: boolean;
}

export const buildVersion = 2;
/** How long lookups rely on having seen that an index is built. Writers rely on their list of indexes for less. */
export const builtTrustMs = 1000;

/** A finished build is exactly `{"built":true}`, as released, so the version goes into the key's content type. */
const versionedType = `application/json; version=${buildVersion}`;

function buildStateOf(stored: Entry): BuildState {
  const state = stored.json<BuildState>();
  return stored.contentType === versionedType ? { ...state, version: buildVersion } : state;
}

export function storedFormOf({ version: _, ...state }: BuildState): { value: string; contentType: string } {
  return { value: JSON.stringify(state), contentType: versionedType };
}

/**
 * Adds an index to the writers' list if it is missing, and returns once every writer maintains it. Only a process that has waited
 * here gives the build a position, and it compares the returned ETag. So a state with a position needs no further wait.
 * The same holds for `absentFields`. Once the build has finished, the next call notes that in the catalog.
 */
export async function announce(home: CollectionHome, index: IndexKeys, call: CallOptions): Promise<StoredBuild> {
  for (;;) {
    const stored = await readIndex(home, index, call);
    const { build, catalog, item } = stored;
    // A key that the catalog lacks is from a builder of 0.9. The writers have not maintained that index, so it starts over.
    if (build === undefined || (catalog !== undefined && item === undefined)) {
      if (catalog === undefined) await createCatalogIfEmpty(home, call);
      const writes = [{ op: 'put', key: index.buildKey, ...storedFormOf({ built: false }) } as const];
      await maybeChangeIndex(home, index, stored, { item: { id: randomUUID(), built: false }, writes }, call);
      continue;
    }
    const state = buildStateOf(build);
    const lacksAbsent = catalog !== undefined && index.fields.length > 1 && state.absentFields === undefined;
    if (lacksAbsent || (!state.built && state.position === undefined)) {
      // The timeout of a build applies to each of its requests.
      await new Deadline({ ...call, timeoutMs: Infinity }).wait(sleep(announcementMs));
    }
    if (item?.built === false && isFinished(state)) {
      if (!(await maybeChangeIndex(home, index, stored, { item: { ...item, built: true }, writes: [] }, call)))
        continue;
    }
    return { state, etag: build.etag, listing: item?.id ?? build.etag, lacksAbsent };
  }
}

/** Takes an index off the writers' list. */
export async function withdraw(home: CollectionHome, index: IndexKeys, call: CallOptions): Promise<void> {
  const change = { item: undefined, writes: [{ op: 'delete', key: index.buildKey } as const] };
  for (;;) if (await maybeChangeIndex(home, index, await readIndex(home, index, call), change, call)) return;
}

export function isFinished({ built, version, position }: BuildState): boolean {
  return built && version === buildVersion && position === undefined;
}

/** Whether the build that the state describes, finished or not, may have misread a path, and so must start again. */
export function isOutdated(index: IndexKeys, { arraySizes }: BuildState): boolean {
  return arraySizes === undefined && index.fields.some(isAmbiguous);
}

/** Whether an earlier version has left records out of the index, and no build has added them yet. */
async function wasMisread(
  definition: CollectionDefinition,
  index: IndexKeys,
  state: BuildState,
  etag: string,
): Promise<boolean> {
  if (state.arraySizes === 'built' || !index.fields.some(isAmbiguous)) return false;
  const position = state.arraySizes === 'building' ? state.position : undefined;
  if (position?.pass === 'entries') return false;
  return lacksRecords({ definition, index, etag, after: position?.after, hadAllSizes: state.ownFields !== 'built' });
}

/**
 * Version 0.3 took a name with dots for a top-level field. If it was meant as a path, that version's build indexed
 * nothing. The first record that has the field shows which it is.
 */
export async function isUsable(
  { store, records }: CollectionDefinition,
  index: IndexKeys,
  state: BuildState,
  call: CallOptions,
): Promise<boolean> {
  const dotted = index.fields.filter((field) => field.includes('.'));
  if (!state.built || state.version !== undefined || dotted.length === 0) return state.built;
  for await (const { text } of store.scan(records.prefix, { ...call, ...latest })) {
    const json = maybeJson(text());
    const values = fieldValues(json, index);
    const hasFields = index.fields.every((field, at) => !dotted.includes(field) || values[at] !== undefined);
    if (hasFields) return !dotted.some((field) => isNested(json, field));
  }
  return true;
}

/** Returns a function that fails with `index_not_built` unless the index is complete. */
export function builtCheck(
  definition: CollectionDefinition,
  index: IndexKeys,
): (call: CallOptions) => Promise<BuiltIndex> {
  let trustedUntilMs = 0;
  let built: BuiltIndex = { hasAbsent: false };
  let usableEtag: string | undefined;

  async function isBuilt(call: CallOptions): Promise<boolean> {
    const stored = await definition.store.get(index.buildKey, call);
    if (stored === undefined) return false;
    if (stored.etag === usableEtag) return true;
    const state = buildStateOf(stored);
    if (!(await isUsable(definition, index, state, call))) return false;
    if (await new Deadline(call).wait(wasMisread(definition, index, state, stored.etag))) return false;
    usableEtag = stored.etag;
    built = { hasAbsent: state.absentFields === 'built' };
    return true;
  }

  return async (call) => {
    const nowMs = performance.now();
    if (nowMs < trustedUntilMs) return built;
    // A caller's transaction would lock the key.
    if (!(await definition.store.outsideTransaction(() => isBuilt(call)))) {
      const detail = `The index "${index.name}" is not built. Call buildIndexes().`;
      throw refusal('index_not_built', detail, { index: index.name });
    }
    trustedUntilMs = nowMs + builtTrustMs;
    return built;
  };
}
