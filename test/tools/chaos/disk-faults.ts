import { setTimeout as delay } from 'node:timers/promises';
import type { Response, TestNode } from '../../../src/testing/cluster.ts';
import type { FaultyDisks } from './disk.ts';
import type { FaultMaker } from './fault.ts';
import type { Rig } from './rig.ts';

const MiB = 1024 * 1024;

/** A node must exit within this time after its syncs begin to fail. */
const stopsWithinMs = 10_000;
/** A write must be rejected within this time after a disk runs low on space. */
const refusesWithinMs = 10_000;
/** No realistic callback blocks the event loop for longer. */
const blockedMsMax = 2000;
/** Enough distinct keys that some have a replica on the full disk. */
const probes = 20;

export const diskFaults = {
  'power cut': async (rig, random) => {
    const all = random.chance(0.5);
    const victims = all ? rig.nodes : (await rig.byLeaderships()).slice(0, 1);
    const quarantinedBefore = new Set(victims.flatMap((victim) => rig.quarantinedDirectories(victim)));
    return {
      description: victims.map(({ nodeId }) => nodeId).join(', '),
      lastsMs: random.magnitude(20, 500),
      begin: async () => {
        // A slower disk leaves more data written but not synced.
        const syncDelayMs = random.whole(5, 60);
        for (const { nodeId } of victims) disksOf(rig).set(nodeId, { syncDelayMs });
        await delay(random.whole(100, 300));
        await rig.kill(victims);
        for (const { nodeId, dataDir } of victims) {
          disksOf(rig).cutPower(dataDir);
          disksOf(rig).set(nodeId, {});
        }
      },
      end: async () => {
        await rig.restart(victims);
        // Acknowledged data must be synced, so a node that finds some missing acknowledged it too early.
        const quarantined = victims
          .flatMap((victim) => rig.quarantinedDirectories(victim))
          .filter((name) => !quarantinedBefore.has(name));
        if (quarantined.length > 0)
          throw new Error(`data directories were quarantined after a power cut: ${quarantined.join(', ')}`);
      },
    };
  },
  'slow disk': disk(async (rig, victim, random) => {
    const syncDelayMs = Math.round(random.magnitude(5, 400));
    disksOf(rig).set(victim.nodeId, { syncDelayMs });
    return `${victim.nodeId}, ${syncDelayMs} ms per fsync`;
  }),
  'disk stall': disk(async (rig, victim) => {
    disksOf(rig).set(victim.nodeId, { stalled: true });
    return victim.nodeId;
  }),
  'full disk': disk(async (rig, victim, random) => {
    // Below the node's reserve, but far above the level at which it stops, so writes in flight still fit.
    const freeMiB = random.whole(500, 1000);
    disksOf(rig).set(victim.nodeId, { freeBytes: freeMiB * MiB });
    await refusesOnlyWrites(rig);
    return `${victim.nodeId}, ${freeMiB} MiB left`;
  }),
  'blocked event loop': disk(async (rig, victim) => {
    disksOf(rig).set(victim.nodeId, { loopBlocked: true });
    return victim.nodeId;
  }, blockedMsMax),
  'failing fsync': async (rig, random) => {
    const victim = random.pick(rig.nodes);
    return {
      description: victim.nodeId,
      lastsMs: 50,
      begin: async () => {
        disksOf(rig).set(victim.nodeId, { failing: true });
        await awaitExit(victim);
        await rig.closeProxies([victim]);
      },
      end: async () => {
        disksOf(rig).set(victim.nodeId, {});
        await rig.restart([victim]);
      },
    };
  },
} satisfies Record<string, FaultMaker>;

function disk(
  change: (rig: Rig, victim: TestNode, random: Parameters<FaultMaker>[1]) => Promise<string>,
  lastsMsMax = 5000,
): FaultMaker {
  return async (rig, random) => {
    const [leader, ...others] = await rig.byLeaderships();
    const victim = random.chance(0.6) ? leader : random.pick(others);
    if (victim === undefined) throw new Error('the cluster has no nodes');
    let description = victim.nodeId;
    return {
      get description() {
        return description;
      },
      lastsMs: random.magnitude(lastsMsMax / 10, lastsMsMax),
      begin: async () => {
        description = await change(rig, victim, random);
      },
      end: async () => disksOf(rig).set(victim.nodeId, {}),
    };
  };
}

/** Waits until a put is rejected for lack of space, and checks that its key can still be read and deleted. */
async function refusesOnlyWrites(rig: Rig): Promise<void> {
  const startedAt = performance.now();
  for (let probe = 0; performance.now() - startedAt < refusesWithinMs; probe += 1) {
    const key = `/v1/kv/room-${probe % probes}`;
    const send = (method: string): Promise<Response> =>
      rig.cluster.request(method, key, { redirectsMax: 2, ...(method === 'PUT' ? { body: 'x' } : {}) });
    if ((await send('PUT')).status !== 507) continue;
    for (const method of ['GET', 'DELETE']) {
      const response = await send(method);
      if (response.status !== 200 && response.status !== 404)
        throw new Error(`${method} on a full disk unexpectedly returned ${response.status}: ${response.text()}`);
    }
    return;
  }
  throw new Error(`no write was rejected within ${refusesWithinMs} ms of a disk running low on space`);
}

/** Waits for the node to exit by itself. Throws if it keeps running on a failing disk. */
async function awaitExit(node: TestNode): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    const why = `${node.nodeId} is still running ${stopsWithinMs} ms after its fsyncs began to fail`;
    timer = setTimeout(() => reject(new Error(why)), stopsWithinMs);
  });
  try {
    await Promise.race([node.exited(), late]);
  } finally {
    clearTimeout(timer);
  }
}

function disksOf({ disks }: Rig): FaultyDisks {
  if (typeof disks === 'string') throw new Error(disks);
  return disks;
}
