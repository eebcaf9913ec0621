/** Shows the dry-run plan of a drain, its cancel or a rebalance, and makes the change only once the user has seen it. */
import { useEffect, useState } from 'preact/hooks';
import type { ResponseBody } from '../../api/schemas.ts';
import { requestJson } from '../api/http.ts';
import type { Plan } from '../api/types.ts';
import { NodeLink } from '../cluster/node-link.tsx';
import { formatBytes, formatCount, plural } from '../format.ts';
import { FormDialog } from '../ui/dialog.tsx';
import { ErrorNote, Note, Table } from '../ui/parts.tsx';
import { useAction } from '../ui/use-action.ts';

export type ClusterChange =
  | { readonly type: 'rebalance' }
  | { readonly type: 'drain' | 'cancelDrain'; readonly nodeId: string };

interface PlanDialogProps {
  readonly change: ClusterChange;
  readonly onStarted: (message: string) => void;
  readonly onClose: () => void;
}

interface ChangeForm {
  readonly title: string;
  readonly method: 'POST' | 'DELETE';
  readonly path: string;
  readonly submit: string;
  readonly effect: string;
  readonly started: string;
}

const rowsMax = 200;

export function PlanDialog({ change, onStarted, onClose }: PlanDialogProps) {
  const { title, method, path, submit, effect, started } = formOf(change);
  const send = async (query: string): Promise<Plan> =>
    (await requestJson<ResponseBody<'plan'>>(path + query, { method })).plan;
  const [plan, setPlan] = useState<Plan>();
  const dryRun = useAction();
  useEffect(() => dryRun.run(async () => setPlan(await send('?dry_run=true'))), []);

  async function start(): Promise<void> {
    const { moves } = await send('');
    onStarted(`${started}, with ${plural(moves.length, 'move')}.`);
  }

  return (
    <FormDialog
      title={title}
      submit={plan && submit}
      isDestructive={change.type === 'drain'}
      onSubmit={start}
      onClose={onClose}
    >
      <p class="muted">{effect} This is a dry run: nothing has changed yet.</p>
      <ErrorNote error={dryRun.error} />
      <p role="status">{dryRun.error === undefined && (plan === undefined ? 'Planning…' : summary(plan))}</p>
      {plan?.survival && <p>Afterwards, {plan.survival.summary}.</p>}
      {plan?.risks.map((risk) => (
        <Note key={risk} tone="warn">
          {risk}
        </Note>
      ))}
      {plan !== undefined && plan.moves.length > 0 && (
        <div class="panel plan">
          <Table label="Planned moves" columns={['Partition', 'From', 'To', ['Size', 'number']]}>
            {plan.moves.slice(0, rowsMax).map(({ partition, from, to, bytes }, index) => (
              <tr key={index}>
                <th scope="row">{partition === 0 ? '0 (metadata)' : partition}</th>
                <td>{from === null ? 'new replica' : <NodeLink id={from} />}</td>
                <td>{to === null ? 'dropped' : <NodeLink id={to} />}</td>
                <td class="number">{formatBytes(bytes)}</td>
              </tr>
            ))}
          </Table>
        </div>
      )}
    </FormDialog>
  );
}

function formOf(change: ClusterChange): ChangeForm {
  switch (change.type) {
    case 'rebalance':
      return {
        title: 'Rebalance the cluster',
        method: 'POST',
        path: '/v1/cluster/rebalance',
        submit: 'Rebalance',
        effect: 'Replicas are spread evenly, and leaders follow the setting placement.leaders.',
        started: 'Rebalancing has started',
      };
    case 'drain':
      return {
        title: `Drain and remove ${change.nodeId}`,
        method: 'DELETE',
        path: `/v1/cluster/nodes/${encodeURIComponent(change.nodeId)}`,
        submit: `Drain ${change.nodeId}`,
        effect: 'Its replicas move to other nodes, and it then leaves the cluster.',
        started: `Draining ${change.nodeId} has started`,
      };
    case 'cancelDrain':
      return {
        title: `Cancel the drain of ${change.nodeId}`,
        method: 'POST',
        path: `/v1/cluster/drains/${encodeURIComponent(change.nodeId)}/cancel`,
        submit: `Keep ${change.nodeId}`,
        effect: 'It stays in the cluster, and gets its share of the replicas back.',
        started: `The drain of ${change.nodeId} is cancelled`,
      };
  }
}

function summary({ moves, bytes, fraction }: Plan): string {
  if (moves.length === 0) return 'No replica needs to move.';
  const listed = moves.length > rowsMax ? ` The first ${formatCount(rowsMax)} are listed.` : '';
  return `The plan has ${plural(moves.length, 'move')}: ${formatBytes(bytes)}, ${Math.round(100 * fraction)}% of the replicas.${listed}`;
}
