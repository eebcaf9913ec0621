/** Status reports travel as tables. */
import { decode, encode } from '@msgpack/msgpack';
import { expect, test } from 'vitest';
import { statusRpc } from '../../../src/cluster/admin/status.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { call, type Caller } from '../../../src/network/rpc/rpc.ts';
import { RpcServer } from '../../../src/network/rpc/server.ts';
import { registerTable, requestingTables } from '../../../src/network/rpc/tables.ts';

const peer = 'n1' as NodeId;
const common = { state: 'ok', term: 3, lastIndex: 6, commitIndex: 5, appliedIndex: 4, keys: 0, bytes: 9 } as const;
const followers = [{ nodeId: peer, matchIndex: 0, lagMin: 2 }];
const reports = [
  { ...common, partition: 1 as PartitionId, role: 'follower', leader: undefined, followers: [] },
  { ...common, partition: 2 as PartitionId, role: 'leader', leader: peer, followers, restoring: true },
] as const;

test('reports arrive whole', async () => {
  for (const sent of [reports, []]) {
    const server = new RpcServer();
    registerTable(server, statusRpc, () => sent);
    const transport: Caller = {
      request: async (to, kind, payload) => decode(encode(await server.onRequest(to, kind, payload, 'main'))),
    };
    expect(await call(requestingTables(transport), peer, statusRpc, null, 1)).toEqual(sent);
  }
});

test.each([null, { columns: ['term'] }, { columns: [1], rows: [] }, { columns: ['term'], rows: [null] }])(
  '%j is a malformed response',
  async (response) => {
    const transport = requestingTables({ request: () => Promise.resolve(response) });
    expect(await call(transport, peer, statusRpc, null, 1)).toBeUndefined();
  },
);
