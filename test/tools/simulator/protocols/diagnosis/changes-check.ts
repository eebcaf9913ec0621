/**
 * A report of changes lists only applied writes, with their revisions and values. For each key it lists the newest ones
 * in order and without a gap, beginning no earlier than the last one before the request. It lists them all unless it
 * says that its limit or a horizon has cut them off. It never names a wrong caller, and it names the caller of a write
 * that a reporting node has acknowledged since its start.
 */
import { keyHash } from '../../../../../src/core/kv/key-hash.ts';
import type { PartitionId } from '../../../../../src/core/ports/ids.ts';
import type { ChangesReport, LoggedChange } from '../../../../../src/server/service/changes/types.ts';
import { callerText } from '../../../../../src/server/service/diagnosis/caller.ts';
import type { AttributedChange } from '../../../../../src/server/service/diagnosis/diagnosis.ts';
import { textOf, type KeyVersion } from '../../checkers/watch-checker.ts';
import { Violation } from '../../violation.ts';
import type { World } from '../../world/world.ts';
import { authorOf, keyPrefix, type CountedCall } from './callers.ts';
import type { KeyHistory } from './key-histories.ts';

const rule = 'changes';

export function checkChanges(world: World, report: ChangesReport, histories: ReadonlyMap<string, KeyHistory>): void {
  const listed = new Map<string, LoggedChange[]>([...histories.keys()].map((key) => [key, []]));
  for (const change of report.changes) {
    const own = listed.get(textOf(change.key));
    if (own === undefined) throw new Violation(rule, `${describe(change)} is listed, but no such key was written`);
    own.push(change);
  }
  for (const [key, history] of histories) {
    const unlisted = checkKey(listed.get(key) ?? [], history);
    if (unlisted === undefined || report.more || hasHorizon(world, report, key)) continue;
    throw new Violation(
      rule,
      `revision ${unlisted.revision} of ${key} is omitted, but the report claims to be complete`,
    );
  }
}

/** Returns the newest version that a complete report would also list. */
function checkKey(changes: readonly LoggedChange[], { versions, earlier }: KeyHistory): KeyVersion | undefined {
  const [newest] = changes;
  let at = newest === undefined ? earlier - 1 : versions.findLastIndex((version) => isChangeTo(version, newest));
  if (newest !== undefined && at >= 0 && at < earlier - 1) {
    throw new Violation(rule, `${describe(newest)} is listed as the newest, but a later write preceded the request`);
  }
  for (const [position, change] of changes.entries()) {
    const version = versions[at];
    if (version !== undefined && isChangeTo(version, change)) at -= 1;
    else if (!isExpiryBefore(changes[position - 1], change)) {
      const expected = version === undefined ? 'no write' : `revision ${version.revision}`;
      throw new Violation(rule, `${describe(change)} is listed where the key's history has ${expected}`);
    }
  }
  return versions[at];
}

function isChangeTo({ revision, value }: KeyVersion, change: LoggedChange): boolean {
  if (change.revision !== revision) return false;
  if (change.type !== 'put') return value === undefined;
  return change.size === value?.length && (change.value === undefined || textOf(change.value) === value);
}

/** An entry that removes an expired key and writes it again makes two changes, and leaves one version. */
function isExpiryBefore(newer: LoggedChange | undefined, change: LoggedChange): boolean {
  return change.type === 'expire' && newer?.type === 'put' && newer.revision === change.revision;
}

/** The search may have begun before a split, and then names an ancestor of the key's partition. */
function hasHorizon({ map, watches }: World, { horizons }: ChangesReport, key: string): boolean {
  let partition: PartitionId | undefined = map.partitionOf(keyHash(Buffer.from(key, 'latin1'))).id;
  for (; partition !== undefined; partition = watches.origins.get(partition)?.parent) {
    if (horizons.some((horizon) => horizon.partition === partition)) return true;
  }
  return false;
}

/** `isReported` says whether the node that counted a call must have contributed it to this report. */
export function checkAuthors(
  changes: readonly AttributedChange[],
  calls: readonly CountedCall[],
  isReported: (call: CountedCall) => boolean,
): void {
  for (const change of changes) {
    const key = textOf(change.key);
    if (!key.startsWith(keyPrefix)) continue;
    const { caller, value } = change;
    const acknowledged = calls.find((call) => call.key === key && call.revision === change.revision);
    const author = acknowledged?.caller ?? (value && authorOf(value));
    if (author === undefined) continue;
    const isExact = caller !== undefined && callerText(caller) === callerText(author);
    const isFromLog = caller?.tokenId === author.tokenId && caller.address === '' && caller.client === '';
    const mayBeVague = acknowledged === undefined || !isReported(acknowledged);
    if (isExact || (mayBeVague && (caller === undefined || isFromLog))) continue;
    const named = caller === undefined ? 'no caller' : `the caller ${callerText(caller)}`;
    throw new Violation(rule, `${describe(change)} has ${named}, but came from ${callerText(author)}`);
  }
}

function describe({ type, key, revision }: LoggedChange): string {
  return `the ${type} of ${textOf(key)} with revision ${revision}`;
}
