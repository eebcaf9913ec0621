/** A minimal client for single-key requests, with the retries that a careful application would make. */
import http from 'node:http';
import { attempt, outcomeOf } from './requests.js';
import { sleep } from './report.js';
import { leaderOnly } from './wire.js';

/** How long a request is retried. */
const giveUpMs = 10_000;
const redirectsMax = 5;
const [pauseMsMin, pauseMsMax] = [10, 100];

/**
 * Follows redirects and caches each partition's leader. Retries requests that were not applied or could not connect. A
 * put with an unknown outcome is not retried, because it may have been applied.
 */
export class KeyClient {
  #urls;
  #leaders = new Map();
  #agent = new http.Agent({ keepAlive: true });

  /** `urls()` returns the nodes that may currently be contacted, at least one. */
  constructor(urls) {
    this.#urls = urls;
  }

  close() {
    this.#agent.destroy();
  }

  /** Resolves to { outcome: 'done' | 'not_applied' | 'unknown', response, again }. `again` counts the retries. */
  put(request, body) {
    return this.#send('PUT', request, body, this.#leaders.get(request.partition));
  }

  /** Like `put`; a missing key is also `done`. Starts at a random node, so that non-leaders are exercised too. */
  get(request) {
    return this.#send('GET', request, undefined, undefined);
  }

  async #send(method, { key, partition }, body, first) {
    const endsAt = performance.now() + giveUpMs;
    let url = first ?? this.#anyUrl();
    const options = { body, headers: leaderOnly, timeoutMs: giveUpMs };
    let redirects = 0;
    let pauseMs = pauseMsMin;
    for (let again = 0; ; again += 1) {
      const response = await attempt(this.#agent, method, `${url}/v1/kv/${key}`, options);
      const outcome = outcomeFor(method, response);
      if (outcome === 'done') {
        this.#leaders.set(partition, url);
        return { outcome, response, again };
      }
      if (outcome === 'unknown' || performance.now() > endsAt) return { outcome, response, again };
      const location = response.headers?.location;
      if (response.status === 307 && location !== undefined && redirects < redirectsMax) {
        redirects += 1;
        url = new URL(location).origin;
        continue;
      }
      if (this.#leaders.get(partition) === url) this.#leaders.delete(partition);
      await sleep(pauseMs);
      pauseMs = Math.min(2 * pauseMs, pauseMsMax);
      redirects = 0;
      url = this.#leaders.get(partition) ?? this.#anyUrl();
    }
  }

  #anyUrl() {
    const urls = this.#urls();
    return urls[Math.floor(Math.random() * urls.length)];
  }
}

function outcomeFor(method, response) {
  const outcome = outcomeOf(response);
  if (outcome === 'done' || (method === 'GET' && response.status === 404)) return 'done';
  if (outcome === 'refused' || method === 'GET') return 'not_applied';
  return outcome === 'lost' ? 'unknown' : outcome;
}
