/** Live plots with one line per node. Each shows the cluster's figure as text too. */
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { useCluster } from '../cluster/cluster-state.ts';
import type { Figures } from '../cluster/samples.ts';
import { formatLatency, formatNumber } from '../format.ts';
import { useWidth } from '../ui/use-width.ts';

const height = 112;
/** `--series-0` and so on in the style sheet. */
const seriesColors = 7;
const spanSecondsMin = 60;

export function Plots() {
  const errors = useCluster().samples.at(-1)?.total.errorsPerSecond ?? 0;
  const note = errors > 0 ? `${formatNumber(errors)} failed` : undefined;
  return (
    <div class="plots">
      <Plot title="Requests per second" figure="requestsPerSecond" format={formatNumber} note={note} />
      <Plot title="Request latency, p99" figure="requestP99Ms" format={formatLatency} />
      <Plot title="Log fsync time, p99" figure="fsyncP99Ms" format={formatLatency} />
    </div>
  );
}

interface PlotProps {
  readonly title: string;
  readonly figure: keyof Figures;
  readonly format: (value: number) => string;
  readonly note?: string | undefined;
}

function Plot({ title, figure, format, note }: PlotProps) {
  const { cluster, samples } = useCluster();
  const nodes = cluster?.nodes.filter(({ state }) => state !== 'removed').map(({ nodeId }) => nodeId) ?? [];
  const frame = useRef<HTMLDivElement>(null);
  const width = useWidth(frame);
  const [plot, setPlot] = useState<uPlot>();
  const [hovered, setHovered] = useState<number>();

  useEffect(() => {
    if (frame.current === null) return undefined;
    const created = new uPlot(
      plotOptions(nodes.length, format, setHovered),
      [[], ...nodes.map(() => [])],
      frame.current,
    );
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    const redraw = (): void => created.redraw();
    scheme.addEventListener('change', redraw);
    setPlot(created);
    return () => {
      scheme.removeEventListener('change', redraw);
      created.destroy();
    };
  }, [nodes.length]);
  useEffect(() => plot?.setSize({ width, height }), [plot, width]);
  useEffect(() => {
    if (plot?.series.length !== nodes.length + 1) return;
    const lines = nodes.map((node) => samples.map((sample) => sample.nodes.get(node)?.[figure] ?? null));
    plot.setData([samples.map(({ atMs }) => atMs / 1000), ...lines]);
  }, [plot, samples]);

  const sample = samples.at(hovered ?? -1);
  const text = (value: number | null = null): string => (value === null ? '–' : format(value));
  const time = hovered === undefined || sample === undefined ? undefined : new Date(sample.atMs).toLocaleTimeString();
  return (
    <section class="panel plot" aria-label={title}>
      <div class="row">
        <h2 class="grow">{title}</h2>
        {time === undefined ? <small class="bad">{note}</small> : <small>{time}</small>}
      </div>
      <p class="figure">{text(sample?.total[figure])}</p>
      <div class="canvas" ref={frame} aria-hidden="true" />
      <ul class="legend">
        {nodes.map((node, index) => (
          <li key={node}>
            <span class="swatch" style={{ background: `var(--series-${index % seriesColors})` }} />
            {node} <span class="value">{text(sample?.nodes.get(node)?.[figure])}</span>
          </li>
        ))}
      </ul>
    </section>
  );
}

function plotOptions(lines: number, format: PlotProps['format'], onHover: (index?: number) => void): uPlot.Options {
  const color = (name: string) => (): string => getComputedStyle(document.body).getPropertyValue(name);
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
    hooks: { setCursor: [({ cursor }) => onHover(cursor.idx ?? undefined)] },
    scales: { x: { range: timeRange }, y: { range: (_, __, max) => [0, max > 0 ? 1.1 * max : 1] } },
    axes: [
      { ...axis, size: 20, space: 60, grid: { show: false }, values: timeLabels },
      {
        ...axis,
        size: (_, labels: string[] | null) => 6 + 6.5 * Math.max(2, ...(labels ?? []).map(({ length }) => length)),
        space: 24,
        grid: { stroke: color('--line'), width: 1 },
        values: (_, ticks) => ticks.map((tick) => (tick === 0 ? '0' : format(tick))),
      },
    ],
    series: [
      {},
      ...Array.from({ length: lines }, (_, index): uPlot.Series => {
        const stroke = color(`--series-${index % seriesColors}`);
        return { stroke, width: 1.5, points: { show: false, size: 3, fill: stroke, filter: isolatedPoints } };
      }),
    ],
  };
}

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
