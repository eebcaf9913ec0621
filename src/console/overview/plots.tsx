/** The last half hour, with one line per node and outages shaded. Figures and outages are shown as text too. */
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import type { Sample } from '../api/types.ts';
import { useCluster } from '../cluster/cluster-state.ts';
import { NodeLink } from '../cluster/node-link.tsx';
import { outagesOf, pointsOf, type Outage, type Point } from '../cluster/samples.ts';
import { formatBytes, formatLatency, formatNumber, plural } from '../format.ts';
import { useWidth } from '../ui/use-width.ts';

const height = 112;
/** `--series-0` and so on in the style sheet. */
const seriesColors = 7;
const spanSecondsMin = 60;
const namedOutagesMax = 4;
/** uPlot's own steps jump from one minute to five, which can leave a narrow plot without a label. */
const secondSteps = [5, 15, 30, 60, 120, 300, 600, 900, 1800];
const byteSteps = Array.from({ length: 41 }, (_, power) => 2 ** power);

const clockTime = (atMs: number): string => new Date(atMs).toTimeString().slice(0, 8);

/** With `node`, shows only that node. */
export function Plots({ node }: { readonly node?: string }) {
  const { samples, intervalMs, stats } = useCluster();
  const shown = useMemo(() => {
    const outages = outagesOf(samples, intervalMs).filter((outage) => node === undefined || outage.node === node);
    return { node, outages, points: pointsOf(samples, intervalMs) };
  }, [samples, node]);
  const isUnreachable = stats.some(({ id, reachable }) => id === node && !reachable);
  const isBlank = isUnreachable && !samples.some(({ nodes }) => nodes.some(({ id }) => id === node));
  return (
    <div>
      {isBlank ? (
        <p class="muted">Only {node} itself knows its resources and past measurements, so there are no plots.</p>
      ) : (
        <div class="plots">
          <Plot title="Operations per second" figure="operationsPerSecond" format={formatNumber} {...shown} />
          <Plot title="Request latency, p99" figure="requestP99Ms" format={formatLatency} {...shown} />
          <Plot title="Log fsync time, p99" figure="fsyncP99Ms" format={formatLatency} {...shown} />
          {node !== undefined && <Plot title="Memory" figure="memoryBytes" format={formatBytes} {...shown} />}
        </div>
      )}
      <Notes {...shown} />
    </div>
  );
}

interface Shown {
  readonly node: string | undefined;
  readonly points: readonly Point[];
  readonly outages: readonly Outage[];
}

function Notes({ points, outages }: Shown) {
  const { historyError } = useCluster();
  if (outages.length === 0 && historyError === undefined) return null;
  return (
    <ul class="plot-notes" aria-label="Notes on the plots">
      {outages.length > namedOutagesMax && <li>{plural(outages.length - namedOutagesMax, 'earlier outage')}</li>}
      {outages.slice(-namedOutagesMax).map(({ node: id, fromMs, toMs }) => (
        <li key={`${id} ${fromMs}`} class="outage">
          <NodeLink id={id} />
          {toMs === points.at(-1)?.atMs
            ? ` unreachable since ${clockTime(fromMs)}`
            : ` unreachable from ${clockTime(fromMs)} to ${clockTime(toMs)}`}
        </li>
      ))}
      {historyError && <li>The plots are not current. {historyError.message}</li>}
    </ul>
  );
}

interface PlotProps extends Shown {
  readonly title: string;
  readonly figure: keyof Sample['total'];
  readonly format: (value: number) => string;
}

interface Line {
  /** A CSS variable. */
  readonly color: string;
  readonly isDashed?: true;
  readonly read: (sample: Sample | undefined) => number | undefined;
}

function Plot({ title, figure, format, node, points, outages }: PlotProps) {
  const { cluster, historyError } = useCluster();
  const figuresOf = (sample: Sample | undefined, id = node): Sample['total'] | undefined =>
    id === undefined ? sample?.total : sample?.nodes.find((one) => one.id === id);
  const nodeLines = (cluster?.nodes ?? [])
    .filter(({ state }) => state !== 'removed')
    .map(({ nodeId: id }, index): Line & { id: string } => {
      return { id, color: `--series-${index % seriesColors}`, read: (sample) => figuresOf(sample, id)?.[figure] };
    })
    .filter(({ id }) => (node ?? id) === id);
  const errors: Line = { color: '--bad', isDashed: true, read: (sample) => figuresOf(sample)?.errorsPerSecond };
  const hasErrors = figure === 'operationsPerSecond' && points.some(({ sample }) => errors.read(sample));
  const lines = hasErrors ? [...nodeLines, errors] : nodeLines;
  const [hovered, setHovered] = useState<number>();

  const point = hovered === undefined && historyError !== undefined ? undefined : points.at(hovered ?? -1);
  const text = (value: number | undefined): string => (value === undefined ? '–' : format(value));
  return (
    <section class="panel plot" aria-label={title}>
      <div class="row">
        <h2 class="grow">{title}</h2>
        {hovered !== undefined && point && <small>{clockTime(point.atMs)}</small>}
      </div>
      <p class="figure">{text(figuresOf(point?.sample)?.[figure])}</p>
      <Canvas lines={lines} points={points} outages={outages} format={format} onHover={setHovered} />
      <ul class="legend">
        {nodeLines.map(({ id, color, read }) => (
          <li key={id}>
            <span class="swatch" style={{ background: `var(${color})` }} />
            {node ?? <NodeLink id={id} />} <span class="value">{text(read(point?.sample))}</span>
          </li>
        ))}
        {hasErrors && (
          <li>
            <span class="swatch" style={{ background: 'var(--bad)' }} />
            failed <span class="value">{text(errors.read(point?.sample))}</span>
          </li>
        )}
      </ul>
    </section>
  );
}

interface CanvasProps extends Pick<PlotProps, 'points' | 'outages' | 'format'> {
  readonly lines: readonly Line[];
  readonly onHover: (index?: number) => void;
}

function Canvas(props: CanvasProps) {
  const { lines, points } = props;
  const frame = useRef<HTMLDivElement>(null);
  const width = useWidth(frame);
  const [plot, setPlot] = useState<uPlot>();
  const outages = useRef(props.outages);
  outages.current = props.outages;

  useEffect(() => {
    if (frame.current === null) return undefined;
    const options = plotOptions(props, (drawn) => shade(drawn, outages.current));
    const created = new uPlot(options, [[], ...lines.map(() => [])], frame.current);
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    const redraw = (): void => created.redraw();
    scheme.addEventListener('change', redraw);
    setPlot(created);
    return () => {
      scheme.removeEventListener('change', redraw);
      created.destroy();
    };
  }, [lines.map(({ color }) => color).join()]);
  useEffect(() => plot?.setSize({ width, height }), [plot, width]);
  useEffect(() => {
    if (plot?.series.length !== lines.length + 1) return;
    const values = lines.map(({ read }) => points.map(({ sample }) => read(sample) ?? null));
    plot.setData([points.map(({ atMs }) => atMs / 1000), ...values]);
  }, [plot, points]);
  return <div class="canvas" ref={frame} aria-hidden="true" />;
}

const color = (name: string) => (): string => getComputedStyle(document.body).getPropertyValue(name);

/** A short outage is widened, so that it stays visible in half an hour. */
function shade(plot: uPlot, outages: readonly Outage[]): void {
  const { ctx, bbox } = plot;
  const xOf = (atMs: number): number => Math.max(bbox.left, plot.valToPos(atMs / 1000, 'x', true));
  ctx.save();
  ctx.fillStyle = color('--bad')();
  ctx.globalAlpha = 0.18;
  ctx.beginPath();
  for (const { fromMs, toMs } of outages) {
    const width = Math.max(4 * devicePixelRatio, xOf(toMs) - xOf(fromMs));
    ctx.rect(xOf(toMs) - width, bbox.top, width, bbox.height);
  }
  ctx.fill();
  ctx.restore();
}

function plotOptions({ lines, format, onHover }: CanvasProps, drawBackground: (plot: uPlot) => void): uPlot.Options {
  const axis = { stroke: color('--muted'), font: '10px system-ui, sans-serif', ticks: { show: false }, gap: 4 };
  const timeRange = ({ data: [times] }: uPlot): uPlot.Range.MinMax => {
    const last = times[times.length - 1] ?? Date.now() / 1000;
    return [Math.min(times[0] ?? last, last - spanSecondsMin), last];
  };
  return {
    width: 0,
    height,
    padding: [8, 6, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, sync: { key: 'overview' }, points: { size: 6 } },
    hooks: { drawClear: [drawBackground], setCursor: [({ cursor }) => onHover(cursor.idx ?? undefined)] },
    scales: { x: { range: timeRange }, y: { range: (_, __, max) => [0, max > 0 ? 1.1 * max : 1] } },
    axes: [
      { ...axis, size: 20, space: 60, incrs: secondSteps, grid: { show: false }, values: timeLabels },
      {
        ...axis,
        size: (_, labels: string[] | null) => 6 + 6.5 * Math.max(2, ...(labels ?? []).map(({ length }) => length)),
        space: 24,
        ...(format === formatBytes && { incrs: byteSteps }),
        grid: { stroke: color('--line'), width: 1 },
        values: (plot, ticks) => ticks.map((tick) => (tick === 0 ? '0' : isBlank(plot) ? '' : format(tick))),
      },
    ],
    series: [
      {},
      ...lines.map((line): uPlot.Series => {
        const stroke = color(line.color);
        const points = { show: false, size: 3, fill: stroke, filter: isolatedPoints };
        return { stroke, width: 1.5, dash: line.isDashed ? [4, 3] : [], points };
      }),
    ],
  };
}

/** Without a value above 0, the plot has no scale to label. */
const isBlank = ({ data }: uPlot): boolean => !data.slice(1).some((line) => Array.from(line).some(Boolean));

/** Omits the labels that the plot's edges would cut off. */
function timeLabels(plot: uPlot, ticks: number[], _axis: number, space: number, stepSeconds: number): string[] {
  const { min = 0, max = 0 } = plot.scales['x'] ?? {};
  const marginSeconds = (20 / space) * stepSeconds;
  return ticks.map((tick) => {
    const fits = tick > min + marginSeconds && tick < max - marginSeconds;
    return fits ? new Date(1000 * tick).toTimeString().slice(0, stepSeconds < 60 ? 8 : 5) : '';
  });
}

/** A value between two gaps has no line, so it is drawn as a point. A nearly idle cluster has only such values. */
function isolatedPoints({ data }: uPlot, series: number): number[] {
  const values = Array.from(data[series] ?? []);
  const has = (index: number): boolean => typeof values[index] === 'number';
  return [...values.keys()].filter((index) => has(index) && !has(index - 1) && !has(index + 1));
}
