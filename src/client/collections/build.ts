/**
 * Builds, repairs and drops indexes. A build adds the entries that records lack, and then deletes the entries that no
 * record has. Neither pass compares a record, so writers cannot starve it.
 *
 * Safety: every writer already maintains the index, and writes an entry whenever it gives a record that value or another
 * expiry. The first pass may add an entry for a value that has just been replaced, but only while the build's key is
 * unchanged. That key changes before the second pass starts, so the second pass sees every such entry and deletes it.
 * Writers do not read the build's key, which therefore locks none of them.
 */
import { sleep } from '../../base/real-timers.ts';
import type { CallOptions, Store } from '../connect.ts';
import type { FlotillaError } from '../flotilla-error.ts';
import { flexibleSize } from '../library-hooks.ts';
import { addEntries, type BuildStep } from './add-entries.ts';
import {
  buildStateOf,
  buildVersion,
  builtTrustMs,
  isFinished,
  isOutdated,
  isUsable,
  storedFormOf,
  type BuildPosition,
  type BuildState,
} from './build-state.ts';
import type { Definition } from './definition.ts';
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

export async function buildIndexes(definition: Definition, call: CallOptions): Promise<void> {
  const findings: Findings = { repaired: 0 };
  for (const index of definition.indexes) await new IndexBuild(definition, index, call, findings).finish();
  if (findings.firstProblem !== undefined) throw findings.firstProblem;
}

export async function repairIndexes(definition: Definition, call: CallOptions): Promise<{ repaired: number }> {
  const findings: Findings = { repaired: 0 };
  for (const index of definition.indexes) await new IndexBuild(definition, index, call, findings).restart();
  if (findings.firstProblem !== undefined) throw findings.firstProblem;
  return { repaired: findings.repaired };
}

export async function dropIndex(store: Store, index: IndexKeys, call: CallOptions): Promise<void> {
  await store.delete(index.buildKey, call);
  await sleep(builtTrustMs);
  await store.deletePrefix(index.prefix, call);
  // A build that started meanwhile may have lost entries.
  await store.delete(index.buildKey, call);
}

class IndexBuild {
  readonly #definition: Definition;
  readonly #index: IndexKeys;
  readonly #call: CallOptions;
  readonly #findings: Findings;
  readonly #recordPace = new GroupPace(recordsPerStepMax, recordsPerStepMax);
  readonly #entryPace = new GroupPace(entriesPerSweepMax);

  constructor(definition: Definition, index: IndexKeys, call: CallOptions, findings: Findings) {
    this.#definition = definition;
    this.#index = index;
    this.#call = call;
    this.#findings = findings;
  }

  /** Builds the index from its first record, even if it has been built. */
  async restart(): Promise<void> {
    for (;;) {
      const { state, etag } = await this.#load();
      if (await this.#maybeSave(await this.#firstState(state), etag)) return this.finish();
    }
  }

  async finish(): Promise<void> {
    for (;;) {
      const { state, etag } = await this.#load();
      const isCurrent = !isOutdated(this.#index, state);
      if (isCurrent && isFinished(state)) return;
      // The key is written before the first step, so that its ETag shows whether the index was dropped during any step.
      const hasStarted = isCurrent && etag !== null && state.position !== undefined;
      const next = hasStarted ? await this.#step(state, state.position, etag) : await this.#firstState(state);
      // If this fails, another process is building too, and the next step continues from its progress.
      await this.#maybeSave(next, etag);
    }
  }

  async #firstState(state: BuildState): Promise<BuildState> {
    const built = await isUsable(this.#definition, this.#index, state, this.#call);
    const arraySizes = isOutdated(this.#index, state) ? 'building' : state.arraySizes;
    const ownFields = state.ownFields ?? arraySizes;
    return { built, version: buildVersion, ownFields, arraySizes, position: { pass: 'records' }, after: state.after };
  }

  async #step(state: BuildState, { pass, after }: BuildPosition, etag: string): Promise<BuildState> {
    const step: BuildStep = {
      definition: this.#definition,
      index: this.#index,
      call: this.#call,
      etag,
      report: (problem) => {
        if (!state.built) throw problem;
        this.#findings.firstProblem ??= problem;
      },
    };
    if (pass === 'records') return { ...state, position: await this.#visitRecords(step, after) };
    const { deleted, last } = await sweepEntries(step, this.#entryPace, after);
    this.#findings.repaired += deleted;
    if (last !== undefined) return { ...state, position: { pass, after: last } };
    const mark = state.arraySizes === undefined ? undefined : 'built';
    return { built: true, version: buildVersion, ownFields: mark, arraySizes: mark };
  }

  async #visitRecords(step: BuildStep, after: string | undefined): Promise<BuildPosition> {
    const { store, records } = this.#definition;
    const range = { prefix: records.prefix, ...(after !== undefined && { start: after + afterTerminator }) };
    const limit = this.#recordPace.count;
    const { entries, cursor } = await store.page({ ...range, ...this.#call, limit, ...flexibleSize, metadata: true });
    this.#recordPace.hasRead(entries);
    // Only another program can have written a key that no id leads to.
    const own = entries.filter(({ keyText }) => records.isKey(keyText));
    const { rewritten, current } = await normalizeRecords(step, own);
    this.#findings.repaired += rewritten + (await addEntries(step, current));
    const last = entries.at(-1)?.keyText;
    return cursor === undefined || last === undefined ? { pass: 'entries' } : { pass: 'records', after: last };
  }

  async #load(): Promise<{ state: BuildState; etag: string | null }> {
    const stored = await this.#definition.store.get(this.#index.buildKey, this.#call);
    if (stored === undefined) return { state: { built: false }, etag: null };
    return { state: buildStateOf(stored), etag: stored.etag };
  }

  async #maybeSave(state: BuildState, etag: string | null): Promise<boolean> {
    const key = this.#index.buildKey;
    const then = [{ op: 'put', key, ...storedFormOf(state) } as const];
    return (await this.#definition.store.txn({ compare: [{ key, etag }], then }, this.#call)).succeeded;
  }
}
