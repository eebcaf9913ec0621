/** The type of a value, as it is sent and as it is kept. */
import { isHeaderText } from '../../../api/limits.ts';
import { failure, type Failure } from '../failure.ts';

export const octetStream = 'application/octet-stream';
/** What `curl -d` sends when nothing is said; nobody means it. */
const formDefault = 'application/x-www-form-urlencoded';

/** Empty for a type that says nothing. */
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
