/** Which problems of a node fail the check of a load balancer. */
import { expect, test } from 'vitest';
import type { GroupHost } from '../../../src/cluster/host/group-host.ts';
import { NodeHealth, type NodeHealthOptions } from '../../../src/server/node/health.ts';

function healthWith(changes: Partial<NodeHealthOptions> = {}): NodeHealth {
  return new NodeHealth({
    missing: () => ['rebuilding'],
    unfit: () => [undefined],
    reachesAnyPartition: () => true,
    connectivity: () => [],
    tooOldPeer: () => undefined,
    host: { readiness: { check: () => ({ ready: false, reasons: ['no leader'] }) } } as unknown as GroupHost,
    disks: { low: new Map() },
    ...changes,
  });
}

test('the state of its replicas does not', () => {
  expect(healthWith().readiness()).toEqual({ ready: false, reasons: ['no leader', 'rebuilding'] });
  expect(healthWith().readiness('any')).toEqual({ ready: true, reasons: [] });
});

test('a stalled disk does', () => {
  const health = healthWith({ diskStall: () => ({ reason: 'the disk hangs', stalledMs: 3000 }) });
  expect(health.readiness('any')).toEqual({ ready: false, reasons: ['the disk hangs'], diskStalledMs: 3000 });
});

test('a shutdown or a removal does', () => {
  const health = healthWith();
  health.leave();
  expect(health.readiness('any')).toEqual({ ready: false, reasons: ['the node is shutting down'] });
});
