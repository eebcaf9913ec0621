import { useLayoutEffect, useState } from 'preact/hooks';
import type { ResponseBody } from '../../api/schemas.ts';
import { requestJson } from '../api/http.ts';
import { useCluster } from '../cluster/cluster-state.ts';
import { FormDialog } from '../ui/dialog.tsx';
import { Note, Select } from '../ui/parts.tsx';

interface TransferDialogProps {
  readonly initialPartition: number;
  readonly onTransferred?: (message: string) => void;
  readonly onClose: () => void;
}

export function TransferDialog({ initialPartition, onTransferred, onClose }: TransferDialogProps) {
  const { partitions, refresh } = useCluster();
  const [id, setId] = useState(String(initialPartition));
  const [nodeId, setNodeId] = useState<string>();
  const partition = partitions.find((one) => String(one.id) === id);
  const followers = (partition?.replicas ?? [])
    .filter(({ role, state }) => role === 'follower' && state === 'ok')
    .map((replica) => replica.nodeId);
  // Once a node is shown as the choice, only the user replaces it.
  useLayoutEffect(() => setNodeId(nodeId ?? followers[0]), [nodeId, followers[0]]);
  const isEligible = nodeId !== undefined && followers.includes(nodeId);

  function selectPartition(selected: string): void {
    setId(selected);
    setNodeId(undefined);
  }

  function obstacle(): string {
    if (nodeId !== undefined && nodeId === partition?.leader) return `${nodeId} leads this partition now.`;
    if (nodeId === undefined || followers.length === 0) return 'This partition has no healthy follower.';
    return `${nodeId} is no longer a healthy follower. Choose another node.`;
  }

  async function transfer(): Promise<void> {
    const path = `/v1/cluster/partitions/${id}/leader`;
    const { leader } = await requestJson<ResponseBody<'leader'>>(path, { method: 'POST', json: { nodeId } });
    onTransferred?.(`${leader} now leads partition ${id}.`);
    refresh();
  }

  return (
    <FormDialog
      title="Transfer leadership"
      submit={isEligible ? 'Transfer' : undefined}
      onSubmit={transfer}
      onClose={onClose}
    >
      <div class="fields">
        <Select
          label="Partition"
          value={id}
          options={partitions.map((one) => [String(one.id), `${one.id}, led by ${one.leader ?? 'no node'}`])}
          onSelect={selectPartition}
        />
        {nodeId !== undefined && (
          <Select
            label="New leader"
            value={nodeId}
            options={[...new Set([...followers, nodeId])].sort().map((one) => [one, one])}
            onSelect={setNodeId}
          />
        )}
      </div>
      {!isEligible && <Note tone="warn">{obstacle()}</Note>}
      <p class="muted">No data moves. The cluster may move the leadership again, to spread or gather its leaders.</p>
    </FormDialog>
  );
}
