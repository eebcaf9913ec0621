/** Checks that the records of a backup fit this cluster. Each check throws `RestoreStopped`. */
import type { BackupRecord } from '../../../api/backup/format.ts';
import { isHeaderText } from '../../../api/limits.ts';
import { ttlMsMax } from '../../../api/ttl.ts';
import type { LimitsConfig } from '../../../config/config.ts';
import { stopped } from './steps.ts';

/** For the other fields of a record. A value that is only a little too large is read, so that its size can be named. */
const lineMarginBytes = 1024 * 1024;

/** Refuses a line that no acceptable record can fill, before the node has buffered and parsed it. */
export function checkPartialLine(bytes: number, { keyBytesMax, valueBytesMax }: LimitsConfig): void {
  if (bytes <= 2 * (keyBytesMax + valueBytesMax) + lineMarginBytes) return;
  const detail = `The backup has a value far above the ${valueBytesMax} bytes that this cluster allows.`;
  throw stopped('value_too_large', `${detail} Raise limits.valueBytesMax on every node to that of the source.`);
}

export function checkRecord({ key, value, contentType, ttlMs }: BackupRecord, limits: LimitsConfig): void {
  checkSize('key', key.length, limits, 'keyBytesMax');
  checkSize('value', value.length, limits, 'valueBytesMax');
  if (contentType !== '') checkSize('content type', Buffer.byteLength(contentType), limits, 'contentTypeBytesMax');
  if (ttlMs <= ttlMsMax && isHeaderText(contentType)) return;
  throw stopped(
    'invalid_backup',
    'The backup has a TTL or a content type that no cluster can store. Use another copy.',
  );
}

function checkSize(
  what: string,
  bytes: number,
  limits: LimitsConfig,
  setting: 'keyBytesMax' | 'valueBytesMax' | 'contentTypeBytesMax',
): void {
  if (bytes <= limits[setting]) return;
  const detail = `The backup has a ${what} of ${bytes} bytes, but this cluster allows ${limits[setting]}.`;
  throw stopped('value_too_large', `${detail} Raise limits.${setting} on every node.`);
}
