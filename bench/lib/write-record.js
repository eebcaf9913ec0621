/** Records writes and reads, to check afterwards that none was lost and that the history is linearizable. */
import { checkHistory } from '../../test/tools/history/check.ts';
import { describeViolation } from '../../test/tools/history/describe.ts';
import { partitionOf } from './partitions.js';
import { randomText } from './report.js';
import { inParallel } from './requests.js';

/** The most puts, and gets, per key. The limit keeps the linearizability check tractable. */
const repeatsMax = 20;
const readsInParallel = 64;

export class WriteRecord {
  #partitions;
  #filler;
  #unused = new Map();
  #drawn = 0;
  #repeated = new Map();
  #once = [];
  #operations = [];
  #versions = 0;

  constructor(partitions, valueBytes) {
    this.#partitions = partitions;
    this.#filler = randomText(valueBytes);
  }

  /** Puts a key that is written only once. */
  async putOnce(client, partition) {
    const key = this.#newKey(partition);
    const result = await client.put({ key, partition }, this.#valueOf(key));
    if (result.outcome === 'done') this.#once.push({ key, partition });
    return result;
  }

  /** Returns the partition's key whose history is being recorded. It is replaced after `repeatsMax` uses. */
  keyToRepeat(partition) {
    let repeated = this.#repeated.get(partition);
    if (repeated === undefined || repeated.uses >= repeatsMax) {
      repeated = { key: this.#newKey(partition), partition, uses: 0 };
      this.#repeated.set(partition, repeated);
    }
    repeated.uses += 1;
    return repeated;
  }

  async put(client, { key, partition }) {
    const version = (this.#versions += 1);
    const call = performance.now();
    const result = await client.put({ key, partition }, this.#valueOf(version));
    const { outcome, response } = result;
    const invocation = { process: 'writer', op: 'put', key, input: String(version), call };
    const output = outcome === 'done' ? { revision: revisionOf(response) } : null;
    const known = { done: 'ok', not_applied: 'failed', unknown: 'unknown' }[outcome];
    this.#operations.push({ ...invocation, output, outcome: known, return: performance.now(), partition });
    return result;
  }

  /** A failed read is not recorded, because it does not constrain the history. */
  async get(client, { key, partition }) {
    const call = performance.now();
    const { outcome, response } = await client.get({ key, partition });
    if (outcome !== 'done') return false;
    const output = response.status === 404 ? null : { value: versionIn(response.body), revision: revisionOf(response) };
    const invocation = { process: 'reader', op: 'get', key, input: null, call };
    this.#operations.push({ ...invocation, output, outcome: 'ok', return: performance.now(), partition });
    return true;
  }

  /** Reads every key back. `lost` lists those without their acknowledged value, `unread` those whose read failed. */
  async verify(client) {
    const [lost, unread] = [[], []];
    await inParallel(this.#once, readsInParallel, async ({ key, partition }) => {
      const { outcome, response } = await client.get({ key, partition });
      if (outcome !== 'done') unread.push(key);
      else if (response.body !== this.#valueOf(key)) lost.push(key);
    });
    const repeated = new Map(this.#operations.map(({ key, partition }) => [key, { key, partition }]));
    await inParallel([...repeated.values()], readsInParallel, async (request) => {
      if (!(await this.get(client, request))) unread.push(request.key);
    });
    const check = checkHistory(this.#operations);
    const history = { type: check.type, keys: repeated.size, operations: this.#operations.length };
    if (check.type === 'violation') history.words = describeViolation(check);
    if (check.type === 'undecided') history.words = check.keys;
    return { acknowledged: this.#once.length, lost, unread, history };
  }

  #newKey(partition) {
    for (;;) {
      const key = this.#unused.get(partition)?.shift();
      if (key !== undefined) return key;
      this.#drawn += 1;
      const drawn = `write-${this.#drawn}`;
      const id = partitionOf(this.#partitions, drawn);
      if (!this.#unused.has(id)) this.#unused.set(id, []);
      this.#unused.get(id).push(drawn);
    }
  }

  #valueOf(name) {
    return `${name} ${this.#filler}`;
  }
}

function versionIn(body) {
  return body.slice(0, body.indexOf(' '));
}

/** An ETag holds the partition's generation and the revision. The generation does not change during a benchmark. */
function revisionOf({ headers }) {
  return Number(/-(\d+)"$/.exec(headers.etag)[1]);
}
