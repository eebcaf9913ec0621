/** The REST requests of the clients of `history/range-clients.ts`. */
import type { CommitOutcome, PageRequest, RangeEntry, RangePage, RangeStore } from '../history/range-clients.ts';
import type { Response } from '../../../src/testing/http.ts';

export interface HttpCall {
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

export interface RangeTransport {
  /** Without a response, it says whether the request may have been applied. */
  readonly send: (call: HttpCall, idempotencyKey: string | undefined) => Promise<Response | 'failed' | 'unknown'>;
  /** Classifies an error, and notes it if no fault explains it. */
  readonly failure: (what: string, response: Response) => 'failed' | 'unknown';
}

export function rangeRequests({ send, failure }: RangeTransport): Pick<RangeStore, 'page' | 'commit'> {
  return {
    async page(request): Promise<RangePage | undefined> {
      const response = await send({ method: 'GET', path: pathOf(request) }, undefined);
      if (typeof response === 'string') return undefined;
      if (response.status !== 200) {
        failure('scan', response);
        return undefined;
      }
      const { items, mark, cursor } = response.json() as { items: RangeEntry[]; mark?: string; cursor?: string };
      return { entries: items.map(({ key, value }) => ({ key, value })), mark, cursor };
    },
    async commit(request, idempotencyKey): Promise<CommitOutcome> {
      const headers = { 'Content-Type': 'application/json' };
      const body = JSON.stringify(request);
      const response = await send({ method: 'POST', path: '/v1/txn', headers, body }, idempotencyKey);
      if (typeof response === 'string') return response;
      if (response.status !== 200) return failure('transaction with ranges', response);
      return (response.json() as { readonly succeeded: boolean }).succeeded ? 'committed' : 'conflict';
    },
  };
}

function pathOf({ prefix, limit, reverse, cursor, snapshot }: PageRequest): string {
  const query = new URLSearchParams({
    prefix,
    limit: String(limit),
    reverse: String(reverse),
    ...(snapshot ? { consistency: 'snapshot' } : { mark: 'true' }),
    ...(cursor !== undefined && { cursor }),
  });
  return `/v1/kv?${query.toString()}`;
}
