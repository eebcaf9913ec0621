/** Runs `flotilla bootstrap`. */
import { permitBootstrap } from '../../server/recovery/bootstrap.ts';
import { escapeField } from '../terminal/escape.ts';

const clock = {
  monotonicMs: (): number => performance.now(),
  after(delayMs: number, callback: () => void): () => void {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
};

export async function runBootstrap(dataDir: string): Promise<void> {
  const outcome = await permitBootstrap(dataDir, clock).catch((error: unknown) => {
    if (!(error instanceof Error && 'code' in error)) throw error;
    return { type: 'failed', reason: `${error.message}. Run this command as the node's user` } as const;
  });
  if (outcome.type === 'failed') {
    process.stderr.write(`flotilla: ${escapeField(outcome.reason)}.\n`);
    process.exitCode = 1;
    return;
  }
  const { nodeId, clusterName } = outcome.identity;
  process.stdout.write(
    outcome.isNew
      ? `Cluster ${clusterName} has formed.\n`
      : `${nodeId} already belongs to cluster ${clusterName}. Nothing was changed.\n`,
  );
}
