/** JSON requests to the lease and lock routes. */
import type { ResponseBody } from '../../api/schemas.ts';
import { jsonOf } from '../calls/responses.ts';
import type { Call, Caller, CallLimits } from '../calls/caller.ts';
import { FlotillaError } from '../flotilla-error.ts';
import { clientLimits } from '../limits.ts';

const headers = { 'Content-Type': 'application/json' };

/** A change that is harmless to repeat. */
export function change(method: 'POST' | 'DELETE', path: string, json?: object): Omit<Call, keyof CallLimits> {
  const call = { method, path, repeatable: true, newRoute: true } as const;
  return json === undefined ? call : { ...call, headers, body: Buffer.from(JSON.stringify(json)) };
}

export async function read<Body>(caller: Caller, path: string, limits: CallLimits): Promise<Body> {
  return jsonOf(await caller.call({ method: 'GET', path, newRoute: true, ...limits }), 'not_applied') as Body;
}

/** Reads all pages of a listing. */
export async function list<Item>(
  caller: Caller,
  what: 'leases' | 'locks',
  limits: CallLimits,
  query = new URLSearchParams(),
): Promise<Item[]> {
  const items: Item[] = [];
  query.set('limit', String(clientLimits.keysPageSizeDefault));
  for (;;) {
    const path = `/v1/${what}?${query.toString()}`;
    const page = await read<Record<typeof what, Item[]> & Pick<ResponseBody<typeof what>, 'cursor'>>(
      caller,
      path,
      limits,
    );
    items.push(...page[what]);
    if (page.cursor === undefined) return items;
    query.set('cursor', page.cursor);
  }
}

export function hasCode(error: unknown, code: FlotillaError['code']): error is FlotillaError {
  return error instanceof FlotillaError && error.code === code;
}
