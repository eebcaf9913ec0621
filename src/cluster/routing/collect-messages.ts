/** The wire form of a `collect` read. Its share is sent as an encoded command. */
import { asBuffer } from '../../base/bytes.ts';
import { fieldsOf, isCount, type Fields } from '../../base/shapes.ts';
import { CommandFormatError, decodeCommand, encodeCommand } from '../../core/kv/command.ts';
import { anyCommand } from '../../core/kv/commands/table.ts';
import { transactionReadBytesMax, type TransactionCommand } from '../../core/kv/commands/transaction.ts';
import { isBytes } from '../../network/rpc/shapes.ts';
import { encodePoint } from '../replica/lineage.ts';
import type { Collected, ObservedVersions } from '../replica/outcomes.ts';
import type { CollectQuery } from '../replica/pending.ts';

export function encodeCollect({ type, share, readBytesMax, previous }: CollectQuery): Fields {
  return { type, share: encodeCommand(share), readBytesMax, previous: previous ? encodePoint(previous) : null };
}

/** `isOwnKey` tells whether a key belongs to the partition that is asked. */
export function decodeCollect(fields: Fields, isOwnKey: (key: Uint8Array) => boolean): CollectQuery | undefined {
  const { readBytesMax } = fields;
  const share = decodeShare(fields['share']);
  if (share === undefined || !isCount(readBytesMax) || readBytesMax > transactionReadBytesMax) return undefined;
  if ([...share.then, ...share.otherwise].some(({ type }) => type !== 'get')) return undefined;
  if (!anyCommand.keys(share).every((key) => key.length > 0 && isOwnKey(key))) return undefined;
  return { type: 'collect', share, readBytesMax, previous: decodeObservation(fields['previous']) };
}

export function encodeCollected({ isUnchanged, ...observation }: Collected): Fields {
  return { isUnchanged, ...encodePoint(observation) };
}

export function decodeCollected(collected: unknown): Collected | undefined {
  const observation = decodeObservation(collected);
  return observation && { isUnchanged: fieldsOf(collected)['isUnchanged'] === true, ...observation };
}

/** Without a valid observation, the keys count as changed. */
function decodeObservation(observation: unknown): ObservedVersions | undefined {
  const { incarnation: generation, index, versions } = fieldsOf(observation);
  if (!isCount(generation) || !isCount(index) || !Array.isArray(versions)) return undefined;
  return versions.every(isCount) ? { generation, index, versions } : undefined;
}

function decodeShare(body: unknown): TransactionCommand | undefined {
  if (!isBytes(body)) return undefined;
  try {
    const { command } = decodeCommand(asBuffer(body));
    return command.type === 'transaction' ? command : undefined;
  } catch (error) {
    if (error instanceof CommandFormatError) return undefined;
    throw error;
  }
}
