/** A node records the start counts of its peers, so that a stale copy of a disk cannot replace the current one. */
import { beforeEach, expect, test } from 'vitest';
import { givenUpNonce, baseStartCount } from '../../../../src/cluster/map/records.ts';
import { laterStart, seenResponse, verifyStart } from '../../../../src/server/node/lifecycle/start-counts.ts';
import type { IdentityStore, PeerStart } from '../../../../src/core/ports/identity.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import type { Hello } from '../../../../src/core/ports/transport.ts';

const peer = 'n2' as NodeId;

type Store = Pick<IdentityStore, 'peer' | 'savePeer'>;

function storeKnowing(seen: PeerStart | undefined): Store & { saved: PeerStart[] } {
  const saved: PeerStart[] = [];
  return {
    saved,
    peer: () => saved.at(-1) ?? seen,
    savePeer: (_nodeId, startCount) => void saved.push(startCount),
  };
}

const restarted: NodeId[] = [];

beforeEach(() => void restarted.splice(0));

function verify(store: Store, from: Hello): string | undefined {
  return verifyStart(store, from, (nodeId) => void restarted.push(nodeId));
}

function hello(startCount: number, nonce: string, clusterId: string | null = 'c'.repeat(32)): Hello {
  return {
    lane: 'main',
    featureLevel: 1,
    clusterId: clusterId ?? undefined,
    nodeId: peer,
    to: 'n1' as NodeId,
    startCount,
    nonce,
  };
}

test('a peer never seen before is remembered', () => {
  const store = storeKnowing(undefined);
  expect(verify(store, hello(1, 'a'))).toBeUndefined();
  expect(store.saved).toEqual([{ startCount: 1, nonce: 'a' }]);
  expect(restarted).toEqual([]);
});

test('the same start connects as often as it likes, and nothing is written for it', () => {
  const store = storeKnowing({ startCount: 4, nonce: 'a' });
  expect(verify(store, hello(4, 'a'))).toBeUndefined();
  expect(store.saved).toEqual([]);
});

test('a later start is recorded before it is accepted, and leaders are notified', () => {
  const store = storeKnowing({ startCount: 4, nonce: 'a' });
  expect(verify(store, hello(5, 'b'))).toBeUndefined();
  expect(store.saved).toEqual([{ startCount: 5, nonce: 'b' }]);
  expect(restarted).toEqual([peer]);
});

test('an older start is a stale copy of the disk, and is refused', () => {
  const store = storeKnowing({ startCount: 4, nonce: 'a' });
  expect(verify(store, hello(3, 'a'))).toMatch('its data directory is a stale copy');
  expect(store.saved).toEqual([]);
});

test('two starts with one start count are copies of one disk: the second is refused', () => {
  const store = storeKnowing({ startCount: 4, nonce: 'a' });
  expect(verify(store, hello(4, 'b'))).toMatch('copies of one data directory');
});

test('a wiped initial member may query the bootstrap state, and its record is kept', () => {
  const store = storeKnowing({ startCount: 4, nonce: 'a' });
  expect(verify(store, hello(1, 'z', null))).toBeUndefined();
  expect(store.saved).toEqual([]);
  expect(verify(store, hello(1, 'z'))).toMatch('stale copy');
});

test('a wiped node counts as restarted, so the state of its earlier start is dropped', () => {
  const store = storeKnowing({ startCount: 4, nonce: 'a' });
  verify(store, hello(4, 'a', null));
  expect(restarted, 'the same start, before the cluster is formed').toEqual([]);
  verify(store, hello(1, 'z', null));
  expect(restarted).toEqual([peer]);
});

test('starts that never joined are not recorded, so the one that joins may have any start count', () => {
  const store = storeKnowing(undefined);
  expect(verify(store, hello(1, 'a', null))).toBeUndefined();
  expect(store.saved).toEqual([]);
  // Its directory was wiped before it joined, so it counts its starts from 1 again.
  expect(verify(store, hello(1, 'b', null))).toBeUndefined();
  expect(verify(store, hello(1, 'b'))).toBeUndefined();
  expect(store.saved).toEqual([{ startCount: 1, nonce: 'b' }]);
});

test('all starts of a node that was declared lost are refused with the reason, until it rejoins', () => {
  const givenUp = { startCount: baseStartCount(1), nonce: givenUpNonce };
  const store = storeKnowing(givenUp);
  expect(verify(store, hello(7, 'a'))).toMatch('was declared lost');
  expect(laterStart({ startCount: 7, nonce: 'a' }, 'n1' as NodeId, seenResponse(store, peer))).toBe(
    'n1 declared this node lost in a forced recovery',
  );
  expect(verify(store, hello(1, 'b', null)), 'with nothing it may ask to be let in').toBeUndefined();
  expect(verify(store, hello(baseStartCount(1) + 1, 'b'))).toBeUndefined();
  expect(store.saved).toEqual([{ startCount: baseStartCount(1) + 1, nonce: 'b' }]);
});
