import { expect, test } from 'vitest';
import { registerLeaving } from '../../../src/cluster/host/leaving.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { serveNow, type Subsystem } from '../../network/rpc/serve.ts';

/** Knows the start `newest` of n2, and no start of any other node. */
function setUp(): { readonly node: Subsystem; readonly left: NodeId[] } {
  const left: NodeId[] = [];
  const identity = { peer: (peer: NodeId) => (peer === 'n2' ? { startCount: 1, nonce: 'newest' } : undefined) };
  return { node: { register: (server) => registerLeaving(server, identity, (peer) => left.push(peer)) }, left };
}

test("a peer's announcement of its shutdown is noted", () => {
  const { node, left } = setUp();
  expect(serveNow(node, 'leaving', { nonce: 'newest' }, 'n2')).toBeNull();
  expect(left).toEqual(['n2']);
});

test.each([{ nonce: 'earlier' }, { nonce: undefined }, {}, null])(
  'an announcement that does not name the newest start is ignored: %j',
  (payload) => {
    const { node, left } = setUp();
    for (const from of ['n2', 'n3']) expect(serveNow(node, 'leaving', payload, from)).toBeNull();
    expect(left).toEqual([]);
  },
);
