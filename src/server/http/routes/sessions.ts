/** Issues the id with which a client makes its writes exactly-once cheaply. */
import { checked } from '../checked-body.ts';
import { refusalFailure } from '../failure.ts';
import { maybeRefuseQuery } from './no-query.ts';
import type { Route } from './route.ts';

export const sessionsRoute: Route = {
  path: '/v1/sessions',
  access: 'token',
  operation: 'session',
  methods: ['POST'],
  serve: ({ kv }, exchange) => {
    if (maybeRefuseQuery(exchange)) return;
    const session = kv.issueSession();
    if (session.type === 'refused') exchange.problem(refusalFailure(session));
    else exchange.json(200, checked('session', { id: session.id, ttlMs: session.ttlMs }));
  },
};
