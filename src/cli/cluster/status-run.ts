/** Runs `flotilla status`. */
import { layoutOf } from '../../base/status-layout.ts';
import { reportSurvival } from '../../base/survival.ts';
import { FlotillaError, type StoreStatus } from '../../client/connect.ts';
import { printLines, withStore, type ClientFlags } from '../session/session.ts';
import { growthSummary } from './split-lines.ts';
import { statusLines } from './status-lines.ts';

/** Only the splits need the metadata group. The command must work while that has no leader. */
const partitioningTimeoutMs = 1000;

export async function runStatus(flags: ClientFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const status = withSurvival(await store.status());
    // Without any key count, no partition has a leader, or the token lacks `monitor` and a refusal would be audited.
    const mayMonitor = status.partitions.some(({ keys }) => keys !== undefined);
    const [stats, partitioning] = await Promise.all([
      mayMonitor && status.nodes.length > 1 ? ifKnown(store.cluster.stats()) : undefined,
      mayMonitor && flags.json !== true
        ? ifKnown(store.cluster.partitioning({ timeoutMs: partitioningTimeoutMs }))
        : undefined,
    ]);
    const nodes = status.nodes.map((node) => {
      return { ...node, roundTripsMs: stats?.find(({ id }) => id === node.nodeId)?.roundTripsMs };
    });
    const measured = { ...status, nodes };
    return printLines(flags, measured, [...statusLines(measured), ...growthSummary(partitioning)]);
  });
}

/** An older node does not report it. The oldest omit the metadata group too, without which it cannot be known. */
function withSurvival(status: StoreStatus): StoreStatus {
  if (status.survival !== undefined || status.metadata === undefined) return status;
  return { ...status, survival: reportSurvival(layoutOf(status)) };
}

async function ifKnown<T>(response: Promise<T>): Promise<T | undefined> {
  try {
    return await response;
  } catch (error) {
    if (error instanceof FlotillaError) return undefined;
    throw error;
  }
}
