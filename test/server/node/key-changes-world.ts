/** Searches for the changes of keys on whole nodes in virtual time. */
import { anonymous } from '../../../src/server/service/access.ts';
import type { ChangesQuery, ChangesReport } from '../../../src/server/service/changes/types.ts';
import type { RequestContext } from '../../../src/server/service/context.ts';
import type { Nodes } from './world.ts';

type SearchOptions = Partial<ChangesQuery> & { readonly at?: string; readonly timeoutMs?: number };

export const text = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString();

/** A name that ends with `*` is a prefix. */
export function startSearch(nodes: Nodes, name: string, options: SearchOptions = {}): Promise<ChangesReport> {
  const { at = 'n2', timeoutMs = 5000, ...query } = options;
  const node = nodes.node(at);
  nodes.world.scheduler.maySettlePromises();
  return node.counted(
    node.keyChanges()!.read({
      target: { type: name.endsWith('*') ? 'prefix' : 'key', bytes: Buffer.from(name.replace('*', '')) },
      limit: 1000,
      untilMs: undefined,
      revision: undefined,
      deadlineAt: nodes.now() + timeoutMs,
      account: { owner: 'admin', client: '', connection: '' },
      ...query,
    }),
  );
}

/** Throws if the report misses its deadline. */
export async function search(nodes: Nodes, name: string, options: SearchOptions = {}): Promise<ChangesReport> {
  return (await nodes.done(startSearch(nodes, name, options), options.timeoutMs ?? 5000)).outcome;
}

/** The values or types of the changes, then `more` and the horizons. */
export function outline({ changes, more, horizons }: ChangesReport): string[] {
  return [
    ...changes.map(({ type, value }) => (type === 'put' ? text(value) : type)),
    ...(more ? ['more'] : []),
    ...horizons.map(({ reason, partition }) => `${reason} ${partition}`),
  ];
}

export function asToken(id: string, idempotencyKey: string | undefined): RequestContext {
  return { principal: { ...anonymous, id }, timeoutMs: 10_000, idempotencyKey };
}

export function wallMs(nodes: Nodes): number {
  return nodes.node('n1').servicePorts()!.clock.wallMs();
}
