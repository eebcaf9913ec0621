/** Writes a role only on condition that it is as the form showed it. */
import type { RoleBody } from '../../api/auth-schemas.ts';
import type { RequestBodies } from '../../api/schemas.ts';
import { errorCode, request } from '../api/http.ts';

type Terms = RequestBodies['putRole'];

const changed = 'The role has changed meanwhile, so nothing was saved. Open it again to see it as it is now.';

export const rolePath = (name: string): string => `/v1/auth/roles/${encodeURIComponent(name)}`;

export async function createRole(name: string, json: Terms): Promise<void> {
  await request(rolePath(name), { method: 'PUT', headers: { 'If-None-Match': '*' }, json }).catch(
    explain('precondition_failed', 'This role exists already. Edit it instead.'),
  );
}

/**
 * The listing has no ETags, so this reads the role, compares it with `shown`, and writes on condition of that read. If a
 * proxy has removed the ETag, the condition is only that the role still exists.
 */
export async function replaceRole(shown: RoleBody, json: Terms): Promise<void> {
  const path = rolePath(shown.name);
  const current = await request(path).catch(
    explain('not_found', 'The role has been deleted meanwhile, so nothing was saved.'),
  );
  if (termsOf((await current.json()) as RoleBody) !== termsOf(shown)) throw new Error(changed);
  // A proxy that compresses the response marks its ETag as weak.
  const etag = current.headers.get('ETag')?.replace(/^W\//, '') ?? '*';
  await request(path, { method: 'PUT', headers: { 'If-Match': etag }, json }).catch(
    explain('precondition_failed', changed),
  );
}

function termsOf({ read, readBase64, write, writeBase64, rate }: RoleBody): string {
  return JSON.stringify([read, readBase64, write, writeBase64, rate]);
}

function explain(code: string, message: string): (error: unknown) => never {
  return (error) => {
    throw errorCode(error) === code ? new Error(message, { cause: error }) : error;
  };
}
