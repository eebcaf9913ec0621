/** Shows a partition's load as a bar and as text. A hot partition has a mark as well as a colour. */
import { formatCount, formatNumber } from '../format.ts';
import { useCluster } from './cluster-state.ts';
import { spreadOf, type LoadSpread } from './load.ts';

/** Undefined for a token that may not read the load, and while the node does not report it. */
export function useLoadSpread(): LoadSpread | undefined {
  const { partitions, load, withoutHistory } = useCluster();
  return load && spreadOf({ partitions, load, withoutHistory });
}

interface LoadProps {
  readonly id: number;
  readonly spread: LoadSpread;
}

/** A bar is full at this rate or at the busiest partition's, so that an idle cluster does not look busy. */
const scalePerSecondMin = 10;
const shareOfPeak = (rate: number, { peak }: LoadSpread): number => rate / Math.max(peak, scalePerSecondMin);
const shortNumber = new Intl.NumberFormat('en', { notation: 'compact' });

/** The top of a column of the matrix. The column's label has the same in words. */
export function LoadBar({ id, spread }: LoadProps) {
  const rate = spread.rates.get(id);
  if (rate === undefined) return <span class="load unknown" data-text="?" />;
  return (
    <span
      class={spread.hot.includes(id) ? 'load hot' : 'load'}
      style={{ '--share': String(shareOfPeak(rate, spread)) }}
      data-text={rate > 0 && rate < 1 ? '<1' : shortNumber.format(Math.round(rate))}
    />
  );
}

export function describeLoad({ id, spread }: LoadProps): string {
  const rate = spread.rates.get(id);
  if (rate === undefined) return 'load unknown';
  return `${spread.hot.includes(id) ? 'hot, ' : ''}${formatNumber(rate)} operations per second`;
}

/** For a table cell. */
export function LoadFigure({ id, spread }: LoadProps) {
  const rate = spread.rates.get(id);
  if (rate === undefined) return <span class="muted">unknown</span>;
  const isHot = spread.hot.includes(id);
  return (
    <>
      {isHot && <strong class="hot-mark">hot </strong>}
      {formatNumber(rate)}{' '}
      <progress class={isHot ? 'wide hot' : 'wide'} value={shareOfPeak(rate, spread)} aria-hidden="true" />
    </>
  );
}

const namedMax = 3;

/** Names the hottest partitions, which may be on another page of the matrix. */
export function HotPartitions({ spread, onSelect }: { spread: LoadSpread; onSelect: (id: number) => void }) {
  const { hot, rates, total } = spread;
  if (hot.length === 0) return null;
  return (
    <span class="row hot-partitions">
      <strong class="hot-mark">Hot:</strong>
      {hot.slice(0, namedMax).map((id) => (
        <button key={id} type="button" class="small" onClick={() => onSelect(id)}>
          Partition {id}, {Math.round((100 * (rates.get(id) ?? 0)) / total)}% of load
        </button>
      ))}
      {hot.length > namedMax && <small>and {formatCount(hot.length - namedMax)} more</small>}
    </span>
  );
}
