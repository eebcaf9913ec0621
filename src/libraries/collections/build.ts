/**
 * Builds, repairs and drops indexes. A build adds the entries that records lack, and then deletes the entries that no
 * record has. A pass compares a record only to store a new default or transform, so writers cannot starve it.
 *
 * Safety: a build first announces the index, and waits until every writer maintains it (`index-list.ts`). A writer then
 * writes an entry whenever it gives a record that value or another expiry. The first pass may add an entry for a value
 * that has just been replaced, but only while the build's key is unchanged. That key changes before the second pass
 * starts, so the second pass sees every such entry and deletes it. No writer's commit compares the build's key.
 */
import { sleep } from '../../base/real-timers.ts';
import type { CallOptions } from '../../client/connect.ts';
import type { FlotillaError } from '../../client/flotilla-error.ts';
import { flexibleSize } from '../../client/library-hooks.ts';
import { latest } from '../common/latest.ts';
import { addEntries, readAgain, type BuildStep } from './add-entries.ts';
import {
  announce,
  buildVersion,
  builtTrustMs,
  isFinished,
  isOutdated,
  isUsable,
  storedFormOf,
  withdraw,
  type BuildPosition,
  type BuildState,
  type StoredBuild,
} from './build-state.ts';
import { createCatalog, type CollectionHome } from './catalog.ts';
import { allOf } from './change.ts';
import { indexedField } from './declared-fields.ts';
import type { CollectionDefinition } from './definition.ts';
import { GroupPace } from './groups.ts';
import { afterTerminator } from './key-parts.ts';
import type { IndexKeys } from './layout.ts';
import { normalizeRecords } from './normalize.ts';
import { entriesPerSweepMax, sweepEntries } from './sweep.ts';

/** What a call has found in indexes that were already in use. It goes on past a problem there. */
interface Findings {
  repaired: number;
  firstProblem?: FlotillaError;
}

/** An interruption repeats at most this much work. */
const recordsPerStepMax = 200;
const recordsPerCheck = 1000;

export async function buildIndexes(definition: CollectionDefinition, call: CallOptions): Promise<void> {
  await buildAll(definition, call, (build) => build.maybeBegin());
  await followSchema(definition, call);
}

/** Stores what the schema now makes of the indexed fields. Each such write is an ordinary one, so it needs no build. */
async function followSchema(definition: CollectionDefinition, call: CallOptions): Promise<void> {
  const { store, records, schema } = definition;
  const indexes = definition.indexes.filter(({ fields }) =>
    fields.some((field) => !indexedField(schema, field).isVerbatim),
  );
  if (indexes.length === 0) return;
  let firstProblem: FlotillaError | undefined;
  const report = (problem: FlotillaError): void => void (firstProblem ??= problem);
  let cursor: string | undefined;
  do {
    const page = await store.page({
      ...call,
      ...latest,
      ...flexibleSize,
      prefix: records.prefix,
      limit: recordsPerCheck,
      cursor,
    });
    const own = page.entries.filter(({ keyText }) => records.isKey(keyText));
    for (const index of indexes) await normalizeRecords({ definition, index, call, report, isRoutine: true }, own);
    cursor = page.cursor;
  } while (cursor !== undefined);
  if (firstProblem !== undefined) throw firstProblem;
}

/** Changes a collection of 0.9 over to a catalog. The builds then add the entries of records that lack a later field. */
export async function upgradeIndexes(definition: CollectionDefinition, call: CallOptions): Promise<void> {
  await createCatalog(definition, call);
  await buildIndexes(definition, call);
}

export async function repairIndexes(
  definition: CollectionDefinition,
  call: CallOptions,
): Promise<{ repaired: number }> {
  return buildAll(definition, call, (build) => build.restart().then(() => true));
}

/** The builds begin together, so that they share the wait for the writers. `begin` returns whether one has work. */
async function buildAll(
  definition: CollectionDefinition,
  call: CallOptions,
  begin: (build: IndexBuild) => Promise<boolean>,
): Promise<{ repaired: number }> {
  const findings: Findings = { repaired: 0 };
  const builds = definition.indexes.map((index) => new IndexBuild(definition, index, call, findings));
  const hasWork = await allOf(builds.map(begin));
  for (const build of builds.filter((_, at) => hasWork[at])) await build.finish();
  if (findings.firstProblem !== undefined) throw findings.firstProblem;
  return { repaired: findings.repaired };
}

export async function dropIndex(home: CollectionHome, index: IndexKeys, call: CallOptions): Promise<void> {
  await withdraw(home, index, call);
  // This also outlasts the writers' lists, so none of them still adds entries or refuses a duplicate.
  await sleep(builtTrustMs);
  await home.store.deletePrefix(index.prefix, call);
  // A build that started meanwhile may have lost entries.
  await withdraw(home, index, call);
}

class IndexBuild {
  readonly #definition: CollectionDefinition;
  readonly #index: IndexKeys;
  readonly #call: CallOptions;
  readonly #findings: Findings;
  readonly #recordPace = new GroupPace(recordsPerStepMax, recordsPerStepMax);
  readonly #entryPace = new GroupPace(entriesPerSweepMax);

  constructor(definition: CollectionDefinition, index: IndexKeys, call: CallOptions, findings: Findings) {
    this.#definition = definition;
    this.#index = index;
    this.#call = call;
    this.#findings = findings;
  }

  /** Moves the build to its first record, even if the index has been built. */
  async restart(): Promise<void> {
    for (;;) {
      const stored = await this.#load();
      if (await this.#maybeSave(await this.#firstState(stored), stored.etag)) return;
    }
  }

  /** Returns false if the index is already built. */
  async maybeBegin(): Promise<boolean> {
    return (await this.#maybeRunning()) !== undefined;
  }

  async finish(): Promise<void> {
    for (let running = await this.#maybeRunning(); running !== undefined; running = await this.#maybeRunning()) {
      const { state, position, etag } = running;
      // If this fails, another process is building too, and the next step continues from its progress.
      await this.#maybeSave(await this.#step(state, position, etag), etag);
    }
  }

  /** Begins the build if it has no position. The key's ETag then shows whether the index was dropped during a step. */
  async #maybeRunning(): Promise<(StoredBuild & { readonly position: BuildPosition }) | undefined> {
    for (;;) {
      const stored = await this.#load();
      const { state, etag } = stored;
      const isCurrent = !isOutdated(this.#index, state) && !stored.lacksAbsent;
      if (isCurrent && isFinished(state)) return undefined;
      if (isCurrent && state.position !== undefined) return { ...stored, position: state.position };
      await this.#maybeSave(await this.#firstState(stored), etag);
    }
  }

  async #firstState({ state, lacksAbsent }: StoredBuild): Promise<BuildState> {
    const built = await isUsable(this.#definition, this.#index, state, this.#call);
    const arraySizes = isOutdated(this.#index, state) ? 'building' : state.arraySizes;
    const absentFields = lacksAbsent ? 'building' : state.absentFields;
    return {
      built,
      version: buildVersion,
      ownFields: state.ownFields,
      arraySizes,
      absentFields,
      position: { pass: 'records' },
    };
  }

  async #step(state: BuildState, { pass, after }: BuildPosition, etag: string): Promise<BuildState> {
    const step: BuildStep = {
      definition: this.#definition,
      index: this.#index,
      call: this.#call,
      etag,
      keepsAbsent: state.absentFields !== undefined,
      report: (problem) => {
        if (!state.built) throw problem;
        this.#findings.firstProblem ??= problem;
      },
    };
    if (pass === 'records') return { ...state, position: await this.#visitRecords(step, after) };
    const { deleted, last } = await sweepEntries(step, this.#entryPace, after);
    this.#findings.repaired += deleted;
    if (last !== undefined) return { ...state, position: { pass, after: last } };
    return {
      built: true,
      version: buildVersion,
      arraySizes: state.arraySizes && 'built',
      absentFields: state.absentFields && 'built',
    };
  }

  async #visitRecords(step: BuildStep, after: string | undefined): Promise<BuildPosition> {
    const { store, records } = this.#definition;
    const range = { prefix: records.prefix, ...latest, ...(after !== undefined && { start: after + afterTerminator }) };
    const limit = this.#recordPace.count;
    const { entries, cursor } = await store.page({ ...range, ...this.#call, limit, ...flexibleSize, metadata: true });
    this.#recordPace.hasRead(entries);
    // Only another program can have written a key that no id leads to.
    const own = entries.filter(({ keyText }) => records.isKey(keyText));
    const rewritten = await normalizeRecords(step, own);
    const current = rewritten === undefined ? own : await readAgain(step, own);
    this.#findings.repaired += (rewritten ?? 0) + (await addEntries(step, current));
    const last = entries.at(-1)?.keyText;
    return cursor === undefined || last === undefined ? { pass: 'entries' } : { pass: 'records', after: last };
  }

  #load(): Promise<StoredBuild> {
    return announce(this.#definition, this.#index, this.#call);
  }

  async #maybeSave(state: BuildState, etag: string): Promise<boolean> {
    const key = this.#index.buildKey;
    const then = [{ op: 'put', key, ...storedFormOf(state) } as const];
    return (await this.#definition.store.txn({ compare: [{ key, etag }], then }, this.#call)).succeeded;
  }
}
