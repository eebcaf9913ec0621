/** One request to a peer confirms the reads of all groups: which responses confirm them, and which never do. */
import { describe, expect, it } from 'vitest';
import { TermStamps } from '../../../src/cluster/stamps/term-stamps.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { PeerMessage } from '../../../src/core/ports/transport.ts';

const [n2, n3] = ['n2', 'n3'] as NodeId[] as [NodeId, NodeId];
const answerTicksMax = 2;

class Start {
  readonly sent: { readonly to: NodeId; readonly message: PeerMessage }[] = [];
  readonly heard: string[] = [];
  readonly lost = new Set<NodeId>();
  readonly stamps: TermStamps;
  readonly startCount: number;
  isAwake = false;
  flushed = 0;

  constructor(startCount = 1) {
    this.startCount = startCount;
    this.stamps = new TermStamps({
      startCount,
      transport: {
        send: (to, _partition, message) => this.sent.push({ to, message }),
        flush: () => (this.flushed += 1),
        connected: (to) => !this.lost.has(to),
      },
      responseTicksMax: () => answerTicksMax,
      wake: () => (this.isAwake = true),
    });
  }

  ask(name: string, termStamp: number, to = n2): boolean {
    return this.stamps.ask(to, termStamp, (isSame) => this.heard.push(`${name} ${isSame ? 'same' : 'changed'}`));
  }

  /** A turn of the loop, if there is anything to do. Returns the rounds that were asked in it. */
  turn(): number[] {
    const before = this.sent.length;
    if (this.isAwake) {
      this.isAwake = false;
      this.stamps.drive();
    }
    const asked = this.sent.slice(before).map(({ message }) => message);
    return asked.flatMap((message) => (message.type === 'TermStampRequest' ? [message.round] : []));
  }

  answer(round: number | undefined, termStamp: number, startCount = this.startCount): void {
    this.stamps.receive(n2, { type: 'TermStampResponse', startCount, round: round ?? 0, termStamp });
    this.turn();
  }

  tick(times: number): void {
    for (let i = 0; i < times; i += 1) {
      this.stamps.tick();
      this.turn();
    }
  }
}

describe('reads of a turn', () => {
  it('share one request to a node, whose response confirms those with a matching stamp', () => {
    const start = new Start();
    start.ask('one', 7);
    start.ask('other', 7);
    start.ask('old', 6);
    const rounds = start.turn();
    expect(rounds).toHaveLength(1);
    expect(start.heard).toEqual([]);
    start.answer(rounds[0], 7);
    expect(start.heard).toEqual(['one same', 'other same', 'old changed']);
  });

  it('are not confirmed by the response to a request sent before they arrived', () => {
    const start = new Start();
    start.ask('early', 7);
    const [first] = start.turn();
    start.ask('late', 7);
    start.answer(first, 7);
    expect(start.heard).toEqual(['early same']);
    // The second request was sent in that turn. A duplicate response to the first does not confirm it.
    start.answer(first, 7);
    expect(start.heard).toEqual(['early same']);
  });

  it('are confirmed by the response to a later request if their own was lost', () => {
    const start = new Start();
    start.ask('lost', 7);
    start.turn();
    start.ask('later', 7);
    const [second] = start.turn();
    start.answer(second, 7);
    expect(start.heard).toEqual(['lost same', 'later same']);
  });

  it('are not confirmed by the response to an earlier start of this node', () => {
    const start = new Start(5);
    start.ask('now', 7);
    const [round] = start.turn();
    start.answer(round, 7, 4);
    expect(start.heard).toEqual([]);
    start.answer(round, 7, 5);
    expect(start.heard).toEqual(['now same']);
  });

  it('continue when one of them finds a corrupt record', () => {
    const start = new Start();
    start.stamps.ask(n2, 7, () => {
      throw new Error('a damaged record');
    });
    start.ask('other', 7);
    const [round] = start.turn();
    expect(() => start.answer(round, 7)).toThrow('a damaged record');
    start.turn();
    expect(start.heard).toEqual(['other same']);
  });
});

describe('a node that does not respond', () => {
  it('times out after some ticks, and is not used until it is back', () => {
    const start = new Start();
    start.ask('one', 7);
    start.turn();
    start.tick(answerTicksMax);
    expect(start.heard).toEqual([]);
    start.tick(1);
    expect(start.heard).toEqual(['one changed']);
    expect(start.ask('more', 7)).toBe(false);
    expect(start.ask('to another', 7, n3)).toBe(true);
    // Probes continue, although no read waits for them.
    const asked = start.sent.filter(({ to }) => to === n2).length;
    start.tick(1);
    const probes = start.sent.filter(({ to }) => to === n2).slice(asked);
    expect(probes).toHaveLength(1);
    start.answer(Number.MAX_SAFE_INTEGER, 7);
    expect(start.ask('more', 7)).toBe(true);
  });

  it('is not asked while disconnected, and requests in flight fail with the connection', () => {
    const start = new Start();
    start.ask('asked', 7);
    start.turn();
    start.ask('gathered', 7);
    start.lost.add(n2);
    start.stamps.peerChanged(n2);
    start.turn();
    expect(start.heard).toEqual(['asked changed', 'gathered changed']);
    expect(start.ask('more', 7)).toBe(false);
  });

  it('leaves no read waiting when this node stops', () => {
    const start = new Start();
    start.ask('asked', 7);
    start.turn();
    start.ask('gathered', 7);
    start.stamps.stop();
    expect(start.heard).toEqual(['asked changed', 'gathered changed']);
  });
});

describe('a stamp', () => {
  it('is returned at once, with its value when the request arrives', () => {
    const start = new Start();
    const answers = [8, 9].map((round) => {
      const termStamp = start.stamps.current;
      start.stamps.receive(n3, { type: 'TermStampRequest', startCount: 8, round });
      start.stamps.termEntered();
      return { to: n3, message: { type: 'TermStampResponse', startCount: 8, round, termStamp } };
    });
    expect(answers[1]?.message.termStamp).toBeGreaterThan(answers[0]?.message.termStamp ?? Infinity);
    expect(start.sent).toEqual(answers);
    expect(start.flushed).toBe(2);
  });

  it('never equals one of another start, and is never 0', () => {
    const [first, second] = [new Start(0).stamps, new Start(1).stamps];
    expect(first.current).toBeGreaterThan(0);
    for (let i = 0; i < 1000; i += 1) first.termEntered();
    expect(second.current).toBeGreaterThan(first.current);
  });
});
