import type { ResponseBody } from '../../api/schemas.ts';
import { formatCount, plural } from '../format.ts';
import { Empty, Panel, Table } from '../ui/parts.tsx';
import { usePoll, type Polled } from '../ui/use-poll.ts';
import { NodeLinks } from './node-link.tsx';

const reasons: Readonly<Record<string, string>> = {
  join: 'node joining',
  drain: 'node draining',
  replace: 'node lost',
  repair: 'replica missing',
  balance: 'rebalancing',
  purge: 'cleaning up',
};
const steps: Readonly<Record<string, string>> = {
  waiting: 'queued',
  learner: 'adding learner',
  catch_up: 'catching up',
  voters: 'promoting to voter',
  leave: 'removing old replica',
  record: 'updating metadata',
};
const rowsMax = 20;

export type Moves = Polled<ResponseBody<'operations'>>;

/** Without progress, the new replica has not answered the leader, and `lag` is the length of the whole log. */
function lagText({ lag, progress }: { readonly lag: number; readonly progress: number }): string {
  return progress === 0 ? 'lag unknown' : `${plural(lag, 'entry', 'entries')} behind`;
}

/** The timeout is short because the metadata group may have no leader while all keys are served. */
export const useMoves = (): Moves => usePoll('/v1/cluster/operations', { timeoutMs: 2000 });

export function MovesPanel({ moves: { data, error } }: { readonly moves: Moves }) {
  const all = error === undefined ? (data?.operations ?? []) : [];
  const shown = all.toSorted((one, other) => Number(one.step === 'waiting') - Number(other.step === 'waiting'));
  return (
    <Panel title="Replica moves" summary={all.length > 0 && `${formatCount(all.length)} running or queued`}>
      {error !== undefined && <Empty>Status unavailable. {error.message}</Empty>}
      {error === undefined && all.length === 0 && <Empty>{data ? 'No replicas are moving.' : 'Loading…'}</Empty>}
      {all.length > 0 && (
        <Table label="Replica moves" columns={['Partition', 'From → to', 'Step', ['Progress', 'number']]}>
          {shown.slice(0, rowsMax).map((move) => (
            <tr key={move.partition}>
              <th scope="row">
                <strong>{move.partition}</strong> <small>{reasons[move.reason] ?? move.reason}</small>
              </th>
              <td class="nowrap">
                <NodeLinks ids={move.from} /> → <NodeLinks ids={move.to} />
              </td>
              <td>
                {steps[move.step] ?? move.step}
                {move.lag > 0 && ` · ${lagText(move)}`} <small class="warn">{move.blockedBy}</small>
              </td>
              <td class="number">
                <progress class="wide" value={move.progress} aria-label={`Partition ${move.partition}`} />{' '}
                {Math.floor(100 * move.progress)}%
              </td>
            </tr>
          ))}
        </Table>
      )}
      {all.length > rowsMax && <p class="panel-foot muted">{formatCount(all.length - rowsMax)} more are not shown.</p>}
    </Panel>
  );
}
