/** Translates the client's errors into the codes of `abstract-level`. */
import { FlotillaError } from '../../client/connect.ts';

/** All are standard, except `LEVEL_BATCH_TOO_LARGE`. */
type LevelErrorCode =
  | 'LEVEL_ABORTED'
  | 'LEVEL_BATCH_TOO_LARGE'
  | 'LEVEL_CONNECTION_LOST'
  | 'LEVEL_INVALID_KEY'
  | 'LEVEL_INVALID_VALUE'
  | 'LEVEL_REMOTE_ERROR';

/** Keeps a FlotillaError as `cause`, which has the `outcome` of a write. Other errors pass unchanged. */
export function toLevelError(error: unknown): unknown {
  if (!(error instanceof FlotillaError)) return error;
  switch (error.code) {
    case 'invalid_key':
      return levelError('LEVEL_INVALID_KEY', `${error.message} The size includes the namespace prefix.`, error);
    case 'uri_too_long':
    case 'headers_too_large':
      // Keys and range bounds travel in the URL, so a far longer one is refused before its own size is checked.
      return levelError('LEVEL_INVALID_KEY', `The key is too long for a request. ${error.message}`, error);
    case 'value_too_large':
      return levelError('LEVEL_INVALID_VALUE', error.message, error);
    case 'aborted':
      return Object.assign(levelError('LEVEL_ABORTED', error.message, error), { name: 'AbortError' });
    case 'unreachable':
    case 'deadline_exceeded':
      return levelError('LEVEL_CONNECTION_LOST', error.message, error);
    default:
      return levelError('LEVEL_REMOTE_ERROR', error.message, error);
  }
}

export function batchTooLarge(cause: FlotillaError): Error {
  const message = `The batch is too large, and nothing was written. ${cause.message} Split it into smaller batches.`;
  return levelError('LEVEL_BATCH_TOO_LARGE', message, cause);
}

function levelError(code: LevelErrorCode, message: string, cause: FlotillaError): Error {
  return Object.assign(new Error(message, { cause }), { code });
}
