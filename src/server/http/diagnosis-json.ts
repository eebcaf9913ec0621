/** Renders the reports of `Diagnosis`. */
import { topLimits } from '../../api/limits.ts';
import type { OutgoingBody } from '../../api/schemas.ts';
import type { CallerGroup } from '../service/diagnosis/caller-rows.ts';
import type { CallerId } from '../service/diagnosis/caller.ts';
import type { AttributedChange, TopReport, WrittenEntry } from '../service/diagnosis/diagnosis.ts';
import type { CallerShare, Load, TargetLoad } from '../service/diagnosis/load-tables.ts';
import { asText } from './parse/utf8.ts';

type TokenNames = ReadonlyMap<string, string>;
type TopBody = OutgoingBody<'clusterTop'>;
type TargetRow = TopBody['keys'][number];
type ShareRow = TargetRow['callers'][number];
type ChangeRow = OutgoingBody<'clusterChanges'>['changes'][number];

export function topInJson(report: TopReport, lastMs: number, names: TokenNames): TopBody {
  const rowOf = (row: TargetLoad): TargetRow => ({
    ...targetInJson(row),
    ...loadInJson(row, lastMs),
    callers: sharesInJson(row.callers, names),
  });
  return {
    lastMs,
    sampled: report.sampled,
    total: loadInJson(report.total, lastMs),
    callers: report.callers.map((row) => ({ ...groupInJson(row, names), ...loadInJson(row, lastMs) })),
    keys: report.keys.map(rowOf),
    ranges: report.ranges.map(rowOf),
    watches: report.watches.map(rowOf),
    missing: report.missing,
  };
}

export function sizeInJson(entry: WrittenEntry, names: TokenNames): OutgoingBody<'clusterSizes'>['entries'][number] {
  const { keys, bytes, written, writers } = entry;
  const writtenBytesPerSecond = perSecond(written, topLimits.lastMsMax);
  return { ...targetInJson(entry), keys, bytes, writtenBytesPerSecond, writers: sharesInJson(writers, names) };
}

export function changeInJson(change: AttributedChange, names: TokenNames): ChangeRow {
  const { atMs, type, revision, partition, size, contentType, caller } = change;
  const key = asText(change.key);
  const value = change.value && asText(change.value);
  return {
    at: new Date(atMs).toISOString(),
    mayBeEarlier: change.mayBeEarlier || undefined,
    type,
    key: key.text,
    keyBase64: key.base64,
    revision,
    partition,
    size,
    value: value?.text,
    valueBase64: value?.base64,
    contentType: contentType || undefined,
    caller: caller && callerInJson(caller, names),
  };
}

function loadInJson(load: Load, lastMs: number): TopBody['total'] {
  return {
    callsPerSecond: perSecond(load.calls, lastMs),
    readBytesPerSecond: perSecond(load.read, lastMs),
    writtenBytesPerSecond: perSecond(load.written, lastMs),
    costPerSecond: perSecond(load.cost, lastMs),
    refusalsPerSecond: perSecond(load.refusals, lastMs),
    watches: Math.round(load.watches),
    operation: load.operation,
    transactionKeysMax: load.transactionKeys || undefined,
  };
}

function targetInJson(row: TargetLoad | WrittenEntry): Pick<TargetRow, `${'key' | 'prefix'}${'' | 'Base64'}`> {
  const { text, base64 } = asText(row.name);
  return row.target === 'key' ? { key: text, keyBase64: base64 } : { prefix: text, prefixBase64: base64 };
}

function sharesInJson(shares: readonly CallerShare[], names: TokenNames): ShareRow[] {
  return shares.map((one) => ({ ...groupInJson(one, names), share: rounded(one.share) }));
}

function groupInJson(group: CallerGroup, names: TokenNames): Omit<ShareRow, 'share'> {
  return { ...callerInJson(group, names), clients: group.clients > 1 ? group.clients : undefined };
}

function callerInJson({ tokenId, address, client }: CallerId, names: TokenNames): NonNullable<ChangeRow['caller']> {
  const tokenName = names.get(tokenId);
  return { tokenId: tokenId || undefined, tokenName, address: address || undefined, client: client || undefined };
}

function perSecond(sum: number, ms: number): number {
  return rounded((1000 * sum) / ms);
}

function rounded(amount: number): number {
  return Math.round(1000 * amount) / 1000;
}
