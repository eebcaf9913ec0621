/** Runs `flotilla status`. */
import { FlotillaError, type Partitioning, type Store, type StoreStatus } from '../../client/connect.ts';
import { printLines, withStore, type ClientFlags } from '../session/session.ts';
import { growthSummary } from './split-lines.ts';
import { statusLines } from './status-lines.ts';

/** Only the splits need the metadata group. The command must work while that has no leader. */
const partitioningTimeoutMs = 1000;

export async function runStatus(flags: ClientFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const status = await store.status();
    const partitioning = flags.json === true ? undefined : await partitioningIfKnown(store, status);
    return printLines(flags, status, [...statusLines(status), ...growthSummary(partitioning)]);
  });
}

async function partitioningIfKnown(store: Store, { partitions }: StoreStatus): Promise<Partitioning | undefined> {
  // Without any key count, no partition has a leader, or the token lacks `monitor` and the refusal would be audited.
  if (partitions.every(({ keys }) => keys === undefined)) return undefined;
  try {
    return await store.cluster.partitioning({ timeoutMs: partitioningTimeoutMs });
  } catch (error) {
    if (error instanceof FlotillaError) return undefined;
    throw error;
  }
}
