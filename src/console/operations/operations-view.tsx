import { useEffect, useState } from 'preact/hooks';
import type { Member } from '../api/types.ts';
import { useCluster } from '../cluster/cluster-state.ts';
import { MovesPanel, useMoves } from '../cluster/moves-panel.tsx';
import { NodesPanel } from '../cluster/nodes-panel.tsx';
import { SplitsPanel, type Split } from '../cluster/splits-panel.tsx';
import { WaitingPanel } from '../cluster/waiting-panel.tsx';
import { useAccess } from '../session/access.ts';
import { TokenLacks } from '../session/token-lacks.tsx';
import { Button, Note, PageHead } from '../ui/parts.tsx';
import { BackupPanel } from './backup-panel.tsx';
import { CancelSplitsDialog } from './cancel-splits-dialog.tsx';
import { PlanDialog, type ClusterChange } from './plan-dialog.tsx';
import { TransferDialog } from './transfer-dialog.tsx';

type OpenDialog =
  | ClusterChange
  | { readonly type: 'transfer' }
  | { readonly type: 'cancel'; readonly split: Split | undefined };

export function OperationsView() {
  const { isAdmin } = useAccess();
  const { departed, refresh } = useCluster();
  const moves = useMoves();
  const [dialog, setDialog] = useState<OpenDialog>();
  const [message, setMessage] = useState<string>();
  // The end of a drain replaces the news of its start.
  useEffect(() => setMessage(undefined), [departed.length]);
  const close = (): void => setDialog(undefined);
  const cancel = (split: Split | undefined): void => setDialog({ type: 'cancel', split });

  function onStarted(text: string): void {
    setMessage(text);
    refresh();
    moves.refresh();
  }

  function drainButton({ nodeId, state }: Member) {
    if (state === 'removed') return false;
    return state === 'draining' ? (
      <Button
        kind="small"
        label={`Cancel drain of ${nodeId}`}
        onClick={() => setDialog({ type: 'cancelDrain', nodeId })}
      >
        Cancel drain…
      </Button>
    ) : (
      <Button kind="small" label={`Drain ${nodeId}`} onClick={() => setDialog({ type: 'drain', nodeId })}>
        Drain…
      </Button>
    );
  }

  return (
    <>
      <PageHead title="Operations">
        {isAdmin && <Button onClick={() => setDialog({ type: 'transfer' })}>Transfer leadership…</Button>}
        {isAdmin && <Button onClick={() => setDialog({ type: 'rebalance' })}>Rebalance…</Button>}
      </PageHead>
      {!isAdmin && <TokenLacks action="change the cluster or download a backup" lacks="the admin role" />}
      {message !== undefined && <Note tone="good">{message}</Note>}
      {departed.map((nodeId) => (
        <Note key={nodeId} tone="good">
          The drain of {nodeId} has finished, and it has left the cluster. You can stop it and delete its data
          directory.
        </Note>
      ))}
      <NodesPanel rowAction={isAdmin ? drainButton : undefined} />
      <WaitingPanel moves={moves} />
      <MovesPanel moves={moves} />
      {moves.error === undefined && moves.data?.partitioning && (
        <SplitsPanel partitioning={moves.data.partitioning} onCancel={isAdmin ? cancel : undefined} />
      )}
      {isAdmin && <BackupPanel />}
      {dialog?.type === 'transfer' && (
        <TransferDialog initialPartition={1} onTransferred={setMessage} onClose={close} />
      )}
      {dialog?.type === 'cancel' && <CancelSplitsDialog split={dialog.split} onCancelled={onStarted} onClose={close} />}
      {(dialog?.type === 'drain' || dialog?.type === 'cancelDrain' || dialog?.type === 'rebalance') && (
        <PlanDialog change={dialog} onStarted={onStarted} onClose={close} />
      )}
    </>
  );
}
