/** Sends requests with `node:http` and classifies their outcomes. */
import http from 'node:http';

/** Sends one request over `agent`. Resolves to { status, headers, body }, and rejects if there is no response. */
export async function send(agent, method, url, options = {}) {
  const result = await attempt(agent, method, url, options);
  if (result.type === 'answered') return result;
  throw result.error;
}

/**
 * Sends one request over `agent`; never rejects. Resolves to
 * { type: 'answered', status, headers, body },
 * { type: 'refused', error }: no connection was made, so nothing was sent; or
 * { type: 'lost', error, reused }: no complete response arrived within `timeoutMs`. The server may have closed a
 * `reused` connection before reading the request, but the client cannot tell.
 */
export function attempt(agent, method, url, { body, headers, timeoutMs = 20_000 } = {}) {
  return new Promise((resolve) => {
    let connected = false;
    const request = http.request(url, { method, agent, headers }, (response) => {
      const chunks = [];
      response.on('data', (chunk) => chunks.push(chunk));
      response.on('error', fail);
      response.on('end', () => {
        clearTimeout(timer);
        const text = Buffer.concat(chunks).toString();
        resolve({ type: 'answered', status: response.statusCode, headers: response.headers, body: text });
      });
    });
    const timer = setTimeout(() => request.destroy(new Error(`no response within ${timeoutMs} ms`)), timeoutMs);
    const fail = (error) => {
      clearTimeout(timer);
      resolve(connected ? { type: 'lost', error, reused: request.reusedSocket } : { type: 'refused', error });
    };
    request.on('socket', (socket) => {
      if (socket.connecting) socket.once('connect', () => (connected = true));
      else connected = true;
    });
    request.on('error', fail);
    request.end(body);
  });
}

/**
 * Classifies an `attempt` to write: `done`, `not_applied` (rejected by the server), `refused` (no connection),
 * `unknown` (the response says so, usually a 504) or `lost` (no response, so also unknown).
 */
export function outcomeOf(result) {
  if (result.type !== 'answered') return result.type;
  if (result.status >= 200 && result.status < 300) return 'done';
  return result.status === 504 || outcomeInProblem(result.body) === 'unknown' ? 'unknown' : 'not_applied';
}

function outcomeInProblem(body) {
  try {
    return JSON.parse(body).outcome;
  } catch {
    return undefined;
  }
}

/** Runs `work(item)` for all items, `width` at a time. */
export async function inParallel(items, width, work) {
  let next = 0;
  const lane = async () => {
    while (next < items.length) await work(items[next++]);
  };
  await Promise.all(Array.from({ length: width }, lane));
}
