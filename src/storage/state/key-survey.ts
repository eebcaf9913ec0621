/**
 * One read of the headers at the start of a range, together with the writes to that range while it runs. It can
 * therefore show the keys at any moment of its run, and a count that starts later can share it.
 */
import type { KeyValue, RecordHeader } from '../../core/kv/types.ts';
import type { ValueRange } from '../../core/ports/storage.ts';
import type { NamedHeader } from './counted-spans.ts';
import type { HeaderScans } from './header-scans.ts';
import { afterAllNames } from './key-index.ts';
import { keyOfOverlay, overlayKey, type NameBounds } from './overlay.ts';
import { RangePageBuilder } from './range-read.ts';

export interface SurveyRequest extends NameBounds, Pick<ValueRange, 'limit' | 'isBulk' | 'isLate'> {
  /** The keys from here up to `from` are read too, and are left out unless that read reaches `from`. */
  readonly leadFrom?: string;
}

/** All keys within the bounds, in order. If `to` is below the requested one, it directly follows a key. */
export interface SurveyedKeys extends NameBounds {
  readonly keys: readonly NamedHeader[];
}

/** Sizes the read-ahead of a background survey, and ends a survey of long keys. */
const surveyBytesMax = 1024 * 1024;

export class KeySurvey {
  readonly request: SurveyRequest;
  readonly #writes: (readonly [name: string, header: RecordHeader | undefined])[] = [];
  readonly #atStart: Promise<SurveyedKeys>;

  /** `onEnd` gets the keys as they are during its call, or undefined after an error. */
  constructor(scans: HeaderScans, request: SurveyRequest, onEnd: (current: SurveyedKeys | undefined) => void) {
    this.request = request;
    this.#atStart = readWithLead(scans, request).then(
      (atStart) => {
        onEnd(this.#amended(atStart, this.#writes.length));
        return atStart;
      },
      (error: unknown) => {
        onEnd(undefined);
        throw error;
      },
    );
  }

  /** The keys as of this call, which must precede the end. */
  async keys(): Promise<SurveyedKeys> {
    const writes = this.#writes.length;
    return this.#amended(await this.#atStart, writes);
  }

  /** Call for every put and delete until the end. */
  write(name: string, header: RecordHeader | undefined): void {
    const { from, to, leadFrom = from } = this.request;
    if (name >= leadFrom && name < to) this.#writes.push([name, header]);
  }

  #amended(atStart: SurveyedKeys, writes: number): SurveyedKeys {
    const written = new Map(
      this.#writes.slice(0, writes).filter(([name]) => name >= atStart.from && name < atStart.to),
    );
    if (written.size === 0) return atStart;
    const keys = atStart.keys.filter(({ name }) => !written.has(name));
    for (const [name, header] of written) if (header !== undefined) keys.push({ name, header });
    return { ...atStart, keys: keys.sort((one, other) => (one.name < other.name ? -1 : 1)) };
  }
}

/** Safety: both reads start in one turn, so they show the same moment. */
async function readWithLead(scans: HeaderScans, { leadFrom, ...own }: SurveyRequest): Promise<SurveyedKeys> {
  if (leadFrom === undefined) return read(scans, own);
  const [lead, rest] = await Promise.all([read(scans, { ...own, from: leadFrom, to: own.from }), read(scans, own)]);
  return lead.to < rest.from ? rest : { from: lead.from, to: rest.to, keys: [...lead.keys, ...rest.keys] };
}

async function read(scans: HeaderScans, { from, to, ...size }: Omit<SurveyRequest, 'leadFrom'>): Promise<SurveyedKeys> {
  const range: ValueRange = {
    from: keyOfOverlay(from),
    to: to === afterAllNames ? undefined : keyOfOverlay(to),
    reverse: false,
    keysOnly: true,
    sizesOnly: true,
    bytesMax: surveyBytesMax,
    expiredBy: 0,
    expiredMax: 1,
    ...size,
  };
  const { values, moreAfter } = await scans.read(range, new RangePageBuilder(range));
  return { from, to: moreAfter === undefined ? to : `${overlayKey(moreAfter)}\0`, keys: values.map(namedHeaderOf) };
}

function namedHeaderOf({ key, record: { revision, generation, expiresAt }, valueBytes = 0 }: KeyValue): NamedHeader {
  return { name: overlayKey(key), header: { valueBytes, revision, generation, expiresAt } };
}
