import type { ResponseBody } from '../../api/schemas.ts';
import { formatCount, plural } from '../format.ts';
import { Empty, Panel, Table } from '../ui/parts.tsx';

type Partitioning = NonNullable<ResponseBody<'operations'>['partitioning']>;

const steps: Readonly<Record<string, string>> = { copy: 'copying keys', prune: 'deleting the old copies' };

export function isSplitting({ count, target, splits, blockedBy }: Partitioning): boolean {
  return splits.length > 0 || target > count || blockedBy !== undefined;
}

export function SplitsPanel({ partitioning }: { readonly partitioning: Partitioning }) {
  const { count, target, auto, splits, blockedBy } = partitioning;
  const goal = target > count ? `, growing to ${formatCount(target)}` : '';
  return (
    <Panel title="Splits" summary={`${plural(count, 'partition')}${goal}${auto ? ', automatic' : ''}`}>
      {splits.length === 0 ? (
        <Empty>
          {blockedBy === undefined ? 'No partition is being split.' : `The next split waits: ${blockedBy}.`}
        </Empty>
      ) : (
        <Table label="Splits" columns={['Partition', 'New partition', 'Step', ['Progress', 'number']]}>
          {splits.map((split) => (
            <tr key={split.child}>
              <th scope="row">
                <strong>{split.partition}</strong>
              </th>
              <td>{split.child}</td>
              <td>
                {steps[split.step] ?? split.step}
                <small class="warn">{split.blockedBy}</small>
              </td>
              <td class="number">
                <progress class="wide" value={split.progress} aria-label={`Split of partition ${split.partition}`} />{' '}
                {Math.floor(100 * split.progress)}%
              </td>
            </tr>
          ))}
        </Table>
      )}
    </Panel>
  );
}
