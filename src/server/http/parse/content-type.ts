/** Converts a request's content type to the stored one. */
import { isHeaderText } from '../../../api/limits.ts';
import { failure, type Failure } from '../failure.ts';

export const octetStream = 'application/octet-stream';
/** The default of `curl -d`, which users rarely intend. */
const formDefault = 'application/x-www-form-urlencoded';

/** Returns '' for an absent or default type. */
export function storedContentType(sent: string | undefined, bytesMax: number): string | Failure {
  if (sent === undefined || sent === '') return '';
  if (Buffer.byteLength(sent) > bytesMax) {
    return failure('invalid_request', `The Content-Type may have at most ${bytesMax} bytes.`);
  }
  if (!isHeaderText(sent)) {
    return failure('invalid_request', 'The content type contains characters not allowed in an HTTP header.');
  }
  const lower = sent.toLowerCase();
  return lower === octetStream || lower === formDefault ? '' : sent;
}
