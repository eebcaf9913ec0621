/** The results that a peer sends for this node's long polls. */
import { expect, test } from 'vitest';
import { defaults } from '../../../../src/config/config.ts';
import { KeyRanges } from '../../../../src/core/kv/key-ranges.ts';
import type { RpcRegistry } from '../../../../src/network/rpc/server.ts';
import { ChangeSource, type ChangeSourcePorts } from '../../../../src/server/service/watch/change-source.ts';
import { settle, VirtualClock } from '../../../cluster/virtual-clock.ts';
import { p1 } from '../scripted-ports.ts';

const at = (index: number) => ({ generation: 1, index });

test('a result for a poll of an earlier start of this node is ignored, although it has the same id', async () => {
  const source = new ChangeSource({
    nodeId: 'n1',
    nonce: 'this start',
    clock: new VirtualClock(),
    limits: defaults.watch,
    map: { partition: () => ({ replicas: [] }) },
    replicas: { leader: () => ({ nodeId: 'n2' }), hosts: () => false },
    transport: { request: () => new Promise(() => undefined) },
  } as unknown as ChangeSourcePorts);
  let receive!: (request: object, from: string) => void;
  source.register({ register: (_: unknown, handler: typeof receive) => (receive = handler) } as unknown as RpcRegistry);
  const send = (nonce: string, index: number): void =>
    receive({ nonce, results: [{ id: 1, found: { type: 'changes', entries: [], through: at(index) } }] }, 'n2');

  const filter = { version: 1, previous: 0, differsAfter: 0, ranges: KeyRanges.all };
  const polling = source.poll(p1, at(10), { filter, waitMs: 1000, goalIndex: undefined, distrustLocal: false });
  await settle();
  send('an earlier start', 99);
  send('this start', 11);
  expect(await polling).toMatchObject({ through: at(11) });
});
