/**
 * Extends one cluster's chain of files, one round at a time. A round reads the marker, asks for the increment since its
 * position, stores that unless it is empty, and replaces the marker. A base is written beside the rounds.
 *
 * Safety: the marker is the only state that a round relies on, and it is written after the file that it names. So a
 * crash or a second process leaves at worst a short branch of the chain, each of whose points is right. The marker also
 * reveals the loss of the newest file, which no other file names.
 */
import { isDeepStrictEqual } from 'node:util';
import type { BackupHeader, BackupRecord } from '../../api/backup/format.ts';
import { decodePosition, fits, stepsBack, type Position } from '../../api/backup/position.ts';
import type { OpenBackup } from '../../api/backup/reader.ts';
import type { Clock } from '../../base/clock.ts';
import { hasCode } from '../../client/flotilla-error.ts';
import { refusal } from '../../libraries/common/errors.ts';
import { ifUnreadable } from '../archive-error.ts';
import { Catalog } from '../catalog.ts';
import { markerOf, type ArchiveFolder, type Marker } from '../archive-folder.ts';
import type { ChainInfo } from '../chain-info.ts';
import { markerName, nameFile, parseName, type ArchiveFile } from '../names.ts';
import type { StoredFile } from '../options.ts';
import { BasePace, fileBytesMin } from './base-pace.ts';

export interface ChainWriterOptions {
  readonly folder: ArchiveFolder;
  /** Begins a base, or with `since` an increment. */
  readonly download: (request: { readonly since?: string; readonly stored?: boolean }) => Promise<OpenBackup>;
  readonly everyMs: number;
  readonly keepMs: number;
  readonly clock: Clock;
  /** What the work beside the rounds has found, for the next marker. */
  readonly findings: () => { readonly keptFrom: number; readonly brokenRoot: string | undefined };
  readonly onStored: (file: StoredFile, name: string) => void;
  /** For what goes wrong beside a round, or does not fail it. */
  readonly onError: (error: unknown) => void;
  readonly onBaseEnded: (error?: unknown) => void;
}

/** A base from its cut until it is the root of the chain. */
interface NewBase {
  readonly file: ArchiveFile;
  readonly header: BackupHeader;
  readonly position: Position;
  /** Whether the chain names it. A misfit never will, but is a point of its own. */
  state: 'unlinked' | 'linked' | 'misfit';
  /** Set once it is stored. */
  bytes?: number;
}

type Before = Omit<ChainInfo, 'name'>;

export class ChainWriter {
  /** As it was last read or written. */
  marker: Marker | undefined;
  /** The time of the last cut, stored or not. */
  nodeMs: number | undefined;
  /** Never rejects. */
  writingBase: Promise<void> | undefined;
  readonly #options: ChainWriterOptions;
  readonly #pace: BasePace;
  #base: NewBase | undefined;
  /** The position from which the store has refused to continue. */
  #expired: string | undefined;

  constructor(options: ChainWriterOptions) {
    this.#options = options;
    this.#pace = new BasePace(options.keepMs, options.clock);
  }

  /** Whether a further round would begin a base, or make one the root. */
  get awaitsBase(): boolean {
    const { marker } = this;
    return this.#base !== undefined || this.#pace.isDue(marker && this.#after(marker), marker?.file.timeMs ?? 0);
  }

  /**
   * Resolves with the marker that it wrote, whose point can be restored if it has a root. Resolves with undefined if
   * the chain needs a base that cannot begin yet.
   */
  async round({ isAwaited }: { readonly isAwaited: boolean }): Promise<Marker | undefined> {
    const { folder, onError } = this.#options;
    const marker = await folder.readMarker().catch((error: unknown): undefined => {
      onError(ifUnreadable(error));
    });
    this.marker = marker;
    const isEnded = marker === undefined || marker.header.position === this.#expired;
    if (isAwaited && (isEnded || this.#after(marker).root === undefined)) this.#pace.skipBackoff();
    if (isEnded) return this.#beginChain(marker);
    try {
      return await this.#extend(marker);
    } catch (error) {
      if (!hasCode(error, 'cursor_expired')) throw error;
      this.#expired = marker.header.position;
      onError(refusal('cursor_expired', (error as Error).message.replace(/ Take a full.*/, ' A new base follows.')));
      return this.#beginChain(marker);
    }
  }

  async #beginChain(marker: Marker | undefined): Promise<Marker | undefined> {
    const begun = this.#base?.state === 'unlinked' ? this.#base : undefined;
    if (begun === undefined && (this.writingBase !== undefined || !this.#pace.isDue(undefined, 0))) return undefined;
    const before = marker === undefined ? await this.#beforeFirst() : this.#after(marker);
    const base = begun ?? (await this.#beginBase(before));
    const { header, file } = base;
    const order = Math.max(before.order, file.order);
    const chain = { ...before, order, previous: file.name, root: undefined, rootBytes: 0, grownBytes: 0 };
    const next = await this.#writeMarker({ ...header, since: header.position as string }, chain);
    base.state = 'linked';
    return next;
  }

  /**
   * Stores the changes since the marker. A new base joins the chain in three steps, so that the chain never waits for
   * it, and survives its failure:
   *
   * 1. Its cut is taken before an increment's, and so lies within that increment's interval.
   * 2. That increment is stored even if it is empty, and names the base beside the previous point. It applies to both.
   * 3. Once the base is stored, a later marker names it as the root. Until then, the points rest on the old root.
   */
  async #extend(marker: Marker): Promise<Marker | undefined> {
    const before = { ...this.#after(marker), ...(await this.#newRoot(marker)) };
    if (this.#base === undefined && this.#pace.isDue(before, marker.file.timeMs)) {
      const beginning = this.#beginBase(before);
      await (before.root === undefined ? beginning : beginning.catch(this.#options.onError));
    }
    // Without any base, increments would only take the space that one needs.
    if (before.root === undefined && this.#base === undefined) return undefined;
    const since = marker.header.position as string;
    const increment = await this.#download({ since, stored: before.root !== undefined });
    try {
      const base = this.#base;
      const linksBase = base?.state === 'unlinked' && canLink(base, marker.position, positionOf(increment.header));
      if (base?.state === 'unlinked' && !linksBase) base.state = 'misfit';
      const chain = { ...before, order: Math.max(before.order, base?.file.order ?? 0) };
      const next = await this.#store(increment, { marker, chain, base: linksBase ? base.file : undefined });
      if (linksBase) base.state = 'linked';
      if (chain.root === base?.file.name) this.#base = undefined;
      return next;
    } finally {
      await increment.close();
    }
  }

  /** Forgets a stored base to which the marker does not lead, as when a second process has replaced the marker. */
  async #newRoot(marker: Marker): Promise<Pick<Before, 'root' | 'rootBytes' | 'grownBytes'> | undefined> {
    const base = this.#base;
    if (base?.bytes === undefined || base.state === 'unlinked') return undefined;
    const route = await this.#options.folder.routeFrom(base.file.name, marker);
    if (route.length > 0) return { root: base.file.name, rootBytes: base.bytes, grownBytes: 0 };
    this.#base = undefined;
    return undefined;
  }

  /** Stores the increment if it adds anything, and then the marker. `base` is the one that it links. */
  async #store(
    increment: OpenBackup,
    {
      marker,
      chain,
      base,
    }: { readonly marker: Marker; readonly chain: Before; readonly base: ArchiveFile | undefined },
  ): Promise<Marker> {
    const { credentials, ...bare } = increment.header;
    // The empty increments since the last file were not stored, so this one covers their interval too.
    const since = marker.header.since as string;
    const batches = await unlessEmpty(increment.batches);
    const hasNewCredentials = !isDeepStrictEqual(credentials, marker.header.credentials);
    if (batches === undefined && base === undefined && !hasNewCredentials) {
      return this.#writeMarker({ ...increment.header, since }, chain);
    }
    const ids = { previous: marker.file.previous, base: base?.id };
    const file = nextFile(bare, { kind: 'increment', after: chain.order, ...ids });
    const { name, order } = file;
    const header = { ...(hasNewCredentials ? increment.header : bare), since };
    const bytes = await this.#options.folder.write({ header, batches: batches ?? [] }, { ...chain, name, order });
    this.#reportStored(file, increment, bytes);
    const grown = { ...chain, order, previous: name, grownBytes: chain.grownBytes + Math.max(bytes, fileBytesMin) };
    return this.#writeMarker({ ...increment.header, since: bare.position as string }, grown);
  }

  /** Resolves once the cut is taken. The file is written meanwhile, so that the increments keep their pace. */
  async #beginBase(before: Before): Promise<NewBase> {
    const { folder, onBaseEnded } = this.#options;
    const startedAtMs = this.#options.clock.monotonicMs();
    const source = await this.#download({});
    const { header, batches } = source;
    const previous = parseName(before.previous ?? '')?.id;
    const file = nextFile(header, { kind: 'base', after: before.order, previous, base: undefined });
    const base: NewBase = { file, header, position: positionOf(header), state: 'unlinked' };
    const chain = {
      ...before,
      name: file.name,
      order: file.order,
      unchangedUntil: before.unchangedUntil || file.timeMs,
    };
    const end = (error?: unknown): void => {
      this.#pace.ended({ startedAtMs, isStored: base.bytes !== undefined });
      this.writingBase = undefined;
      if (base.bytes === undefined) this.#base = undefined;
      onBaseEnded(error);
    };
    this.#base = base;
    this.writingBase = folder
      .write({ header, batches, leasedKeys: () => source.summary().leasedKeys }, chain)
      .finally(() => source.close())
      .then((bytes) => {
        base.bytes = bytes;
        this.#reportStored(file, source, bytes);
        end();
      }, end);
    return base;
  }

  async #download(request: Parameters<ChainWriterOptions['download']>[0]): Promise<OpenBackup> {
    const backup = await this.#options.download(request);
    this.nodeMs = Date.parse(backup.header.createdAt);
    return backup;
  }

  /** What the next file says about those before it. */
  #after({ chain, file }: Marker): Before {
    const { keptFrom, brokenRoot } = this.#options.findings();
    return {
      ...chain,
      root: chain.root === brokenRoot ? undefined : chain.root,
      unchangedUntil: file.timeMs,
      everyMs: this.#options.everyMs,
      keptFrom: Math.max(chain.keptFrom, keptFrom),
    };
  }

  /** The folder may have files although it has no marker. */
  async #beforeFirst(): Promise<Before> {
    const { folder, everyMs } = this.#options;
    const { files } = Catalog.of(await folder.list(), undefined);
    const { order = 0, timeMs = 0 } = files.at(-1) ?? {};
    return { order, rootBytes: 0, grownBytes: 0, unchangedUntil: timeMs, everyMs, keptFrom: files[0]?.order ?? 0 };
  }

  async #writeMarker(header: BackupHeader, before: Before): Promise<Marker> {
    const timeMs = Date.parse(header.createdAt);
    const chain = { ...before, name: markerName, order: Math.max(before.order + 1, timeMs), unchangedUntil: timeMs };
    await this.#options.folder.write({ header, batches: [] }, chain);
    this.marker = markerOf({ header, chain, position: positionOf(header) });
    return this.marker;
  }

  #reportStored({ kind, name, timeMs }: ArchiveFile, source: OpenBackup, bytes: number): void {
    const { folder, onStored } = this.#options;
    onStored({ kind, time: new Date(timeMs), keys: source.summary().keys, bytes, path: folder.describe(name) }, name);
  }
}

function nextFile(
  { id, createdAt }: BackupHeader,
  { after, ...fields }: Pick<ArchiveFile, 'kind' | 'previous' | 'base'> & { readonly after: number },
): ArchiveFile {
  const timeMs = Date.parse(createdAt);
  return nameFile({ ...fields, id, timeMs, order: Math.max(after + 1, timeMs) });
}

/** The store has checked the log times from `since` on, but not from the base on. */
function canLink({ position }: NewBase, since: Position, until: Position): boolean {
  return fits(position, { since, until }) && !stepsBack(position, until);
}

/** `download` has checked it. */
function positionOf({ position }: BackupHeader): Position {
  return decodePosition(position ?? '') as Position;
}

async function unlessEmpty(batches: AsyncIterable<BackupRecord[]>): Promise<AsyncIterable<BackupRecord[]> | undefined> {
  const rest = batches[Symbol.asyncIterator]();
  const first = await rest.next();
  if (first.done === true) return undefined;
  return (async function* () {
    yield first.value;
    yield* { [Symbol.asyncIterator]: () => rest };
  })();
}
