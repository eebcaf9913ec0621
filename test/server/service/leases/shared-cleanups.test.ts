/** Revocations that share a cleanup. */
import { expect, test } from 'vitest';
import { sleep } from '../../../../src/base/clock.ts';
import { allowAll } from '../../../../src/server/service/access.ts';
import { Leases } from '../../../../src/server/service/leases/leases.ts';
import { clientContext } from '../../../tools/simulator/workload/context.ts';
import { Partition, put } from '../../../core/kv/partition.ts';
import { grant, scriptedPorts, serve, stepOf } from '../scripted-ports.ts';

test('a revocation that stops waiting for a slow cleanup still returns only after its keys are gone', async () => {
  const home = new Partition();
  const ids = ['a', 'b'].map((key) => {
    const lease = grant(home);
    home.apply(put(key, 'v', { lease }));
    return lease;
  });
  const ports = scriptedPorts(async (request) => {
    if (stepOf(request) === 'detach') await sleep(ports.clock, 1000);
    return serve(home, request);
  });
  const leases = new Leases(ports, allowAll);
  const revoking = ids.map(async (id) => {
    const { type } = await leases.revoke(id, clientContext(5000));
    return { type, keysLeft: home.records.size };
  });
  await ports.clock.advance(5000);
  expect(await Promise.all(revoking)).toEqual(ids.map(() => ({ type: 'revoked', keysLeft: 0 })));
});
