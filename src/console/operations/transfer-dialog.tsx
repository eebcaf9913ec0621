import { useState } from 'preact/hooks';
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
  const [chosen, setChosen] = useState('');
  const followers = partitions
    .find((partition) => String(partition.id) === id)
    ?.replicas.filter(({ role, state }) => role === 'follower' && state === 'ok')
    .map(({ nodeId }) => nodeId);
  const nodeId = followers?.find((follower) => follower === chosen) ?? followers?.[0];

  async function transfer(): Promise<void> {
    const path = `/v1/cluster/partitions/${id}/leader`;
    const { leader } = await requestJson<ResponseBody<'leader'>>(path, { method: 'POST', json: { nodeId } });
    onTransferred?.(`${leader} now leads partition ${id}.`);
    refresh();
  }

  return (
    <FormDialog title="Transfer leadership" submit={nodeId && 'Transfer'} onSubmit={transfer} onClose={onClose}>
      <div class="fields">
        <Select
          label="Partition"
          value={id}
          options={partitions.map((one) => [String(one.id), `${one.id}, led by ${one.leader ?? 'no node'}`])}
          onSelect={setId}
        />
        {nodeId !== undefined && (
          <Select
            label="New leader"
            value={nodeId}
            options={followers?.map((one) => [one, one]) ?? []}
            onSelect={setChosen}
          />
        )}
      </div>
      {nodeId === undefined && <Note tone="warn">This partition has no healthy follower.</Note>}
      <p class="muted">No data moves. The cluster may move the leadership again, to spread or gather its leaders.</p>
    </FormDialog>
  );
}
