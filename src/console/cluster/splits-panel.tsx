import type { ResponseBody } from '../../api/schemas.ts';
import { describeAbandoned } from '../../api/texts/abandoned-splits.ts';
import { formatCount, plural, sentence } from '../format.ts';
import { Button, Empty, Panel, Table } from '../ui/parts.tsx';
import { RelativeTime } from '../ui/time.tsx';

type Partitioning = NonNullable<ResponseBody<'operations'>['partitioning']>;
export type Split = Partitioning['splits'][number];

interface SplitsPanelProps {
  readonly partitioning: Partitioning;
  /** Adds the buttons. It gets undefined for all splits. */
  readonly onCancel?: ((split: Split | undefined) => void) | undefined;
}

const steps: Readonly<Record<string, string>> = { copy: 'copying keys', prune: 'deleting the old copies' };
const abandonedShownMax = 5;

/** Whether a split is running, due or postponed, or `auto` says why it starts none. */
export function isSplitting({ count, target, splits, blockedBy, notice }: Partitioning): boolean {
  return splits.length > 0 || target > count || blockedBy !== undefined || notice !== undefined;
}

export function SplitsPanel({ partitioning, onCancel }: SplitsPanelProps) {
  const { count, target, auto, splits, blockedBy, notice, abandoned = [] } = partitioning;
  const goal = target > count ? `, growing to ${formatCount(target)}` : '';
  const summary = `${plural(count, 'partition')}${goal}${auto ? ', automatic' : ''}`;
  const cancelAll = onCancel && (target > count || blockedBy !== undefined) && (
    <Button kind="small" onClick={() => onCancel(undefined)}>
      Cancel all…
    </Button>
  );
  return (
    <Panel title="Splits" summary={summary} actions={cancelAll}>
      {splits.length === 0 && blockedBy === undefined && <Empty>No partition is being split.</Empty>}
      {splits.length > 0 && (
        <Table
          label="Splits"
          columns={['Partition', 'New partition', 'Step', ['Progress', 'number'], !!onCancel && 'Actions']}
        >
          {splits.map((split) => (
            <SplitRow key={split.child} split={split} onCancel={onCancel} />
          ))}
        </Table>
      )}
      {blockedBy !== undefined && <p class="panel-foot warn">The next split waits: {blockedBy}.</p>}
      {notice !== undefined && <p class="panel-foot">{sentence(notice)}</p>}
      {abandoned.slice(-abandonedShownMax).map((split) => (
        <p key={split.child} class="panel-foot muted">
          {sentence(describeAbandoned(split))}{' '}
          <small class="nowrap">
            <RelativeTime at={split.at} />
          </small>
        </p>
      ))}
    </Panel>
  );
}

function SplitRow({ split, onCancel }: { readonly split: Split } & Pick<SplitsPanelProps, 'onCancel'>) {
  const { partition, child, step, progress, blockedBy, slowsWrites } = split;
  return (
    <tr>
      <th scope="row">
        <strong>{partition}</strong>
      </th>
      <td>{child}</td>
      <td>
        {steps[step] ?? step}
        {slowsWrites === true && <small>writes are slowed, so that the copy can catch up</small>}
        <small class="warn">{blockedBy}</small>
      </td>
      <td class="number">
        <progress class="wide" value={progress} aria-label={`Split of partition ${partition}`} />{' '}
        {Math.floor(100 * progress)}%
      </td>
      {onCancel && (
        <td class="actions">
          {step === 'copy' && (
            <Button kind="small" label={`Cancel the split of partition ${partition}`} onClick={() => onCancel(split)}>
              Cancel…
            </Button>
          )}
        </td>
      )}
    </tr>
  );
}
