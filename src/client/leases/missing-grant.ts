/** A node refuses a lock in terms of its keys, which the application has never seen. This names the grant instead. */
import { FlotillaError } from '../flotilla-error.ts';

/** `prefix` is that of the keys of the locks. Returns any other error unchanged, such as a refused lease. */
export function namingGrant(error: unknown, access: 'read' | 'read and write', prefix: Buffer | string): unknown {
  if (!(error instanceof FlotillaError) || error.code !== 'forbidden') return error;
  if (!/^The token may not (?:read|write) /.test(error.detail)) return error;
  const { code, outcome, retryable, status, requestId } = error;
  const detail =
    `The token needs ${access} on the prefix ${JSON.stringify(prefix.toString())} for this lock or election. ` +
    'Add that to one of its roles. auth.whoami() lists the grants that it has.';
  return new FlotillaError({ code, detail, outcome, retryable, status, requestId, cause: error });
}
