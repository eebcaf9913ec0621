/** Renders charts as SVG. The page's style sheet colours the series classes `s0` to `s5`. */

const barWidth = 460;
const barThickness = 15;
const barStep = 19;
const groupGap = 12;
const labelWidth = 76;
/** Space for the value to the right of a bar. */
const figureWidth = 118;

/**
 * A horizontal bar chart. `groups` is [{ name, bars: [{ series, value, note }] }], and `series` lists the names in
 * colour order. `note` follows the value.
 */
export function barChart({ title, unit, series, groups }) {
  const most = Math.max(...groups.flatMap(({ bars }) => bars.map(({ value }) => value)));
  const parts = [];
  let y = 4;
  for (const { name, bars } of groups) {
    const middle = y + (bars.length * barStep) / 2 + 2;
    parts.push(text({ x: labelWidth - 10, y: middle, anchor: 'end', content: name }));
    for (const { series: of, value, note } of bars) {
      const width = Math.max(1.5, ((barWidth - labelWidth - figureWidth) * value) / most);
      const valueText = readable(value);
      const tooltip = escape(`${of}, ${name}: ${valueText} ${unit}`);
      parts.push(
        `<path class="s${series.indexOf(of)}" d="${roundedBar(labelWidth, y, width)}"><title>${tooltip}</title></path>`,
        text({ x: labelWidth + width + 6, y: y + barThickness - 3.5, content: valueText, note }),
      );
      y += barStep;
    }
    y += groupGap;
  }
  const height = y - groupGap + 4;
  const foot = `<line class="base" x1="${labelWidth}" x2="${labelWidth}" y1="0" y2="${height}"/>`;
  return figure({ title, unit, series, svg: svg(barWidth, height, [...parts, foot], title) });
}

/** A bar with a rounded right end. */
function roundedBar(x, y, width) {
  const radius = Math.min(3, width);
  const straight = width - radius;
  return `M${x} ${y}h${round(straight)}q${radius} 0 ${radius} ${radius}v${barThickness - 2 * radius}q0 ${radius} ${-radius} ${radius}h${round(-straight)}z`;
}

const frame = { width: 460, height: 270, left: 52, right: 14, top: 14, bottom: 40 };
/** The ratio of largest to smallest value from which the y axis is logarithmic. */
const logarithmicFrom = 30;

/** With more points than this, the markers are drawn smaller. */
const largePointsMax = 12;

/**
 * A line chart. The x axis is logarithmic with a tick at each x, or linear from zero with `isLinear`. `lines` is [{
 * series, dashed, points: [[x, y]], bend }], where `bend` is the x to mark with a ring. `xText` formats the x ticks.
 * The y axis starts at zero, or is logarithmic if the values span a wide range.
 */
export function lineChart({ title, unit, xTitle, xText = short, isLinear = false, series, lines }) {
  // Omits values such as 0/0, the cost per put in a slice without any.
  const finite = lines.map((line) => ({ ...line, points: line.points.filter(([, y]) => Number.isFinite(y)) }));
  const drawn = finite.filter(({ points }) => points.length > 0);
  if (drawn.length === 0) return '';
  const all = drawn.flatMap(({ points }) => points);
  const xs = [...new Set(all.map(([x]) => x))].toSorted((a, b) => a - b);
  const ys = all.map(([, y]) => y).filter((y) => y > 0);
  const y = yAxis(Math.min(...ys), Math.max(...ys));
  const x = isLinear ? evenAxis(xs.at(-1)) : logarithmicAxis(xs);
  const inner = frame.width - frame.left - frame.right;
  const toX = (value) => round(frame.left + 8 + (inner - 16) * x.share(value));
  const toY = (value) =>
    round(frame.height - frame.bottom - (frame.height - frame.top - frame.bottom) * y.share(value));
  const parts = y.ticks.flatMap((tick) => [
    `<line class="grid" x1="${frame.left}" x2="${frame.width - frame.right}" y1="${toY(tick)}" y2="${toY(tick)}"/>`,
    text({ x: frame.left - 7, y: toY(tick) + 4, anchor: 'end', content: short(tick), kind: 'tick' }),
  ]);
  const below = frame.height - frame.bottom + 16;
  for (const tick of x.ticks) {
    parts.push(text({ x: toX(tick), y: below, anchor: 'middle', content: xText(tick), kind: 'tick' }));
  }
  const middle = frame.left + inner / 2;
  parts.push(text({ x: middle, y: frame.height - 6, anchor: 'middle', content: xTitle, kind: 'tick' }));
  for (const { series: of, dashed, points, bend } of drawn) {
    const [name, colour] = [dashed ? `${of}, ${dashed}` : of, `s${series.indexOf(of)}`];
    const path = points.map(([px, py], i) => `${i === 0 ? 'M' : 'L'}${toX(px)} ${toY(py)}`).join('');
    parts.push(`<path class="line ${colour}${dashed ? ' dashed' : ''}" d="${path}"/>`);
    for (const [px, py] of points) {
      const at = `cx="${toX(px)}" cy="${toY(py)}"`;
      if (px === bend) parts.push(`<circle class="ring ${colour}" ${at} r="8"/>`);
      const valueText = escape(`${name}, ${xText(px)}: ${readable(py)} ${unit}`);
      parts.push(
        `<circle class="${colour}" ${at} r="${xs.length > largePointsMax ? 1.5 : 3.5}"><title>${valueText}</title></circle>`,
      );
    }
  }
  return figure({ title, unit, series, svg: svg(frame.width, frame.height, parts, title) });
}

function yAxis(least, most) {
  if (most / least >= logarithmicFrom) {
    const [low, high] = [Math.floor(Math.log10(least)), Math.ceil(Math.log10(most))];
    const ticks = Array.from({ length: high - low + 1 }, (_, i) => 10 ** (low + i));
    return { ticks, share: (value) => (Math.log10(Math.max(value, 10 ** low)) - low) / (high - low) };
  }
  return evenAxis(most);
}

function logarithmicAxis(ticks) {
  const span = Math.log(ticks.at(-1) / ticks[0]) || 1;
  return { ticks, share: (value) => Math.log(value / ticks[0]) / span };
}

function evenAxis(most) {
  const rough = most / 4;
  const magnitude = 10 ** Math.floor(Math.log10(rough));
  const step = [1, 2, 2.5, 5, 10].map((times) => times * magnitude).find((each) => each >= rough);
  const count = Math.ceil(most / step);
  return { ticks: Array.from({ length: count + 1 }, (_, i) => i * step), share: (value) => value / (count * step) };
}

function figure({ title, unit, series, svg: drawing }) {
  const keys = series.map((name, i) => `<span class="key"><i class="s${i}"></i>${escape(name)}</span>`).join('');
  const legend = series.length > 1 ? `<div class="legend">${keys}</div>` : '';
  return `<figure><figcaption>${escape(title)} <small>${escape(unit)}</small></figcaption>${legend}${drawing}</figure>`;
}

function svg(width, height, parts, label) {
  return `<svg viewBox="0 0 ${width} ${height}" role="img" aria-label="${escape(label)}">${parts.join('')}</svg>`;
}

function text({ x, y, anchor = 'start', content, note, kind = 'name' }) {
  const strong = note === undefined ? '' : `<tspan dx="7" class="note">${escape(note)}</tspan>`;
  return `<text class="${kind}" x="${round(x)}" y="${round(y)}" text-anchor="${anchor}">${escape(content)}${strong}</text>`;
}

function round(value) {
  return Math.round(value * 10) / 10;
}

/** Formats with at least three digits: 12,345, 123, 12.3, 1.23. */
export function readable(value) {
  const digits = value >= 100 || value === 0 ? 0 : value >= 10 ? 1 : 2;
  return value.toLocaleString('en', { minimumFractionDigits: digits, maximumFractionDigits: digits });
}

/** For axes: 64, 1,024, 10k, 5M. */
export function short(value) {
  if (value >= 1000 && value < 10_000 && value % 100 !== 0) return value.toLocaleString('en');
  for (const [size, letter] of [
    [1e6, 'M'],
    [1e3, 'k'],
  ]) {
    if (value >= size) return `${Number((value / size).toPrecision(3))}${letter}`;
  }
  return String(Number(value.toPrecision(3)));
}

export function escape(value) {
  return String(value).replace(/[&<>"]/g, (sign) => ({ '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' })[sign]);
}
