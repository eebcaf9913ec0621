/** Lets a command take a token's name, as `top` and `changes` show it, in place of its id. */
import { isToken } from '../../api/tokens.ts';
import type { Store } from '../../client/connect.ts';
import { FlotillaError, invalidArgument } from '../../client/flotilla-error.ts';

/**
 * The id of the only token with this name. An id, a secret and an unknown name are returned as they are, and so is any
 * name for a caller that may not list the tokens. The command's own call then reports what is wrong.
 */
export async function resolveToken(auth: Store['auth'], given: string): Promise<string> {
  const text = given.trim();
  if (text === '' || isToken(text)) return given;
  const tokens = await auth.listTokens().catch((error: unknown) => {
    if (error instanceof FlotillaError && error.code === 'forbidden') return [];
    throw error;
  });
  // A name may look like an id, so only the list tells them apart. The id wins.
  if (tokens.some(({ id }) => id === text)) return given;
  const ids = tokens.filter(({ name }) => name === given).map(({ id }) => id);
  if (ids.length <= 1) return ids[0] ?? given;
  throw invalidArgument(
    `${ids.length} tokens are named ${JSON.stringify(given)}. Pass one of their ids: ${ids.join(', ')}.`,
  );
}
