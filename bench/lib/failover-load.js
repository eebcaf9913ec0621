/** Writes continuously to every partition through every node, and records when writes are acknowledged. */
import http from 'node:http';
import { closedLoop } from './closed-loop.js';
import { randomText, sleep } from './report.js';
import { attempt, outcomeOf } from './requests.js';

/**
 * Runs one closed-loop writer per partition and node, with a pause after each response. After `patienceMs` a writer
 * sends its next request without waiting further, so that the measured recovery time does not depend on the timeout of
 * an earlier request. The outcome of the earlier request is still counted.
 */
export class FailoverLoad {
  #nodes;
  #keys;
  #paceMs;
  #patienceMs;
  #value;
  #agent = new http.Agent({ keepAlive: true });
  #stopped = false;
  #closed = new Set();
  #inFlight = new Set();
  #round;
  #release = () => undefined;
  #released;

  constructor({ nodes, keys, paceMs, patienceMs, valueBytes }) {
    this.#nodes = nodes;
    this.#keys = keys;
    this.#paceMs = paceMs;
    this.#patienceMs = patienceMs;
    this.#value = randomText(valueBytes);
    this.#renewRelease();
  }

  start() {
    const writers = [...this.#keys].flatMap(([partition, key]) =>
      this.#nodes.map((node) => ({ node, partition, key, pauseMs: Math.random() * this.#paceMs })),
    );
    const call = (caller) => this.#write(writers[caller]);
    void closedLoop({ callers: writers.length, call, isDone: () => this.#stopped });
  }

  stop() {
    this.#stopped = true;
    this.#agent.destroy();
  }

  /** Resumes writing through this node. */
  open(node) {
    this.#closed.delete(node);
  }

  /**
   * Starts a round; call it just before the signal. With `abrupt`, nothing more is sent to the victim, and its requests
   * in flight are not counted, because they are certain to be lost. Otherwise it is written to until it refuses a
   * connection.
   */
  begin({ victim, abrupt }) {
    if (abrupt) this.#closed.add(victim);
    this.#round = new Round({ victim, abrupt, signalledAt: performance.now(), partitions: [...this.#keys.keys()] });
    // Writes in flight at the signal belong to this round, however late they end.
    for (const write of this.#inFlight) write.round = this.#round;
    this.#release();
    this.#renewRelease();
    return this.#round;
  }

  /** Ends the round, and resolves once all its writes have ended. */
  async end() {
    const round = this.#round;
    round.endedAt = performance.now();
    this.#round = undefined;
    const inRound = [...this.#inFlight].filter((write) => write.round === round);
    await Promise.all(inRound.map((write) => write.ended));
  }

  #renewRelease() {
    this.#released = new Promise((resolve) => (this.#release = resolve));
  }

  /** The first pause is random, which staggers the writers. */
  async #write(writer) {
    const { node, partition, key, pauseMs } = writer;
    await sleep(pauseMs);
    writer.pauseMs = this.#paceMs;
    if (this.#stopped || this.#closed.has(node)) return;
    await Promise.race([this.#send(node, partition, key), this.#released, sleep(this.#patienceMs)]);
  }

  #send(node, partition, key) {
    const write = { node, partition, sentAt: performance.now(), round: this.#round, ended: undefined };
    write.ended = this.#attempt(write, key);
    this.#inFlight.add(write);
    return write.ended;
  }

  async #attempt(write, key) {
    const url = `${write.node.url}/v1/kv/${key}?route=forward`;
    const result = await attempt(this.#agent, 'PUT', url, { body: this.#value });
    const outcome = outcomeOf(result);
    this.#inFlight.delete(write);
    if (outcome === 'refused') this.#closed.add(write.node);
    write.round?.count(write, outcome, result);
  }
}

/** The results from one signal until the cluster has recovered. */
class Round {
  endedAt;
  signalledAt;
  counts = { done: 0, not_applied: 0, refused: 0, unknown: 0, lost: 0 };
  /** Details of the first writes with an unknown outcome. */
  samples = [];
  #victim;
  #abrupt;
  #acknowledged;

  constructor({ victim, abrupt, signalledAt, partitions }) {
    this.#victim = victim;
    this.#abrupt = abrupt;
    this.signalledAt = signalledAt;
    this.#acknowledged = new Map(partitions.map((partition) => [partition, []]));
  }

  count({ node, partition, sentAt }, outcome, result) {
    const now = performance.now();
    if (node === this.#victim && this.#abrupt) return;
    this.counts[outcome] += 1;
    if (outcome === 'unknown' || outcome === 'lost') this.#sample({ node, sentAt, now, outcome, result });
    // Only writes sent through a survivor after the signal prove recovery.
    if (outcome !== 'done' || node === this.#victim || sentAt < this.signalledAt) return;
    this.#acknowledged.get(partition).push({ sentAt, at: now });
  }

  get unknown() {
    return this.counts.unknown + this.counts.lost;
  }

  /** Whether a write to `partition` that was sent after `time` has been acknowledged. */
  servedAfter(partition, time) {
    return this.#acknowledged.get(partition).some(({ sentAt }) => sentAt > time);
  }

  /** The longest time in ms without an acknowledged write to `partition`, from the signal to the round's end. */
  gapMs(partition) {
    let last = this.signalledAt;
    let longest = 0;
    for (const { at } of this.#acknowledged.get(partition)) {
      if (at > this.endedAt) break;
      longest = Math.max(longest, at - last);
      last = at;
    }
    return Math.max(longest, this.endedAt - last);
  }

  #sample({ node, sentAt, now, outcome, result }) {
    if (this.samples.length >= 20) return;
    this.samples.push({
      through: node.nodeId,
      victim: node === this.#victim,
      sentMs: sentAt - this.signalledAt,
      tookMs: now - sentAt,
      outcome,
      detail: result.type === 'answered' ? `${result.status} ${result.body}` : result.error.message,
      reused: result.reused,
    });
  }
}
