/** Issues the id with which a client makes its writes exactly-once cheaply. */
import { endpoint, json, route } from './endpoint.ts';

const issue = endpoint({}, ({ kv }) => {
  const session = kv.issueSession();
  return session.type === 'refused' ? session : json('session', { id: session.id, ttlMs: session.ttlMs });
});

export const sessionsRoute = route('/v1/sessions', 'token', 'session', { POST: issue });
