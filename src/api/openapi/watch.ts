import { readProblems } from './keys.ts';
import type { RouteDescription } from './types.ts';

export const watchRoutes: readonly RouteDescription[] = [
  {
    path: '/v1/watch',
    withoutHead: true,
    operations: {
      get: {
        operationId: 'watch',
        tag: 'many keys',
        summary: 'Watch for changes',
        description:
          'Streams `put`, `delete` and `expire` events for one key, a prefix or all keys, in revision order per key. ' +
          'Without a cursor the watch starts now. With `initial=true` it first sends the current entries as puts, ' +
          'then a `synced` event. In a listing of more than one scan page, changes to keys that are already listed ' +
          'can precede `synced`. With `transactions=true`, the changes after the listing come in `transaction` events. ' +
          'Every event carries a cursor that is valid on every node. A ' +
          '`bookmark` confirms every few seconds that no change is missing. An `end` event holds the problem that ' +
          'ended the stream. The format is server-sent events, or JSON lines with `Accept: application/x-ndjson`. ' +
          'A request with a cursor and `Accept: text/event-stream` gets a retryable error as status 200 with one ' +
          '`end` event, so that an EventSource keeps reconnecting.',
        parameters: [
          'prefix',
          'prefixBase64',
          'watchedKey',
          'watchedKeyBase64',
          'from',
          'initial',
          'transactions',
          'transactionsHeader',
          'route',
          'lastEventId',
          'leaderHints',
          'balanceHints',
          'listingPages',
          'timeoutMs',
          'requestId',
        ],
        responses: [
          {
            status: 200,
            description: 'The event stream.',
            content: { type: 'events', lines: 'watchLine' },
            headers: ['Flotilla-Watch-Load', 'Flotilla-Transactions'],
          },
        ],
        problems: ['invalid_key', 'cursor_expired', ...readProblems],
      },
    },
  },
  {
    path: '/v1/watch/cursor',
    withoutHead: true,
    operations: {
      get: {
        operationId: 'watchCursor',
        tag: 'many keys',
        summary: 'Take a watch cursor',
        description:
          'Take a cursor, read the keys, then watch the same key or prefix from the cursor: no change is missed. ' +
          'The watch may repeat changes that the read already saw.',
        parameters: [
          'prefix',
          'prefixBase64',
          'watchedKey',
          'watchedKeyBase64',
          'transactions',
          'transactionsHeader',
          'route',
          'timeoutMs',
          'requestId',
        ],
        responses: [
          {
            status: 200,
            description: 'A cursor after every write that was acknowledged before this request.',
            content: { type: 'json', schema: 'watchCursor' },
          },
        ],
        problems: ['invalid_key', ...readProblems],
      },
    },
  },
];
