/** Figures and tables as the manual writes them. */

/** Whole numbers from 100 on, and one decimal below. */
export function figure(value) {
  const decimals = Number.isInteger(value) || Math.abs(value) >= 99.95 ? 0 : 1;
  return value.toLocaleString('en-US', { minimumFractionDigits: decimals, maximumFractionDigits: decimals });
}

export function ratio(value) {
  return value.toFixed(value >= 9.995 ? 1 : 2);
}

export function percent(share) {
  return `${Math.round(100 * share)}%`;
}

/** Numbers are formatted with `figure`. The first `textColumns` are aligned left, and the others right. */
export function table(titles, rows, textColumns = 1) {
  const line = (cells) => `| ${cells.map((cell) => (typeof cell === 'number' ? figure(cell) : cell)).join(' | ')} |`;
  const rule = `|${titles.map((_, at) => (at < textColumns ? '---' : '--:')).join('|')}|`;
  return [line(titles), rule, ...rows.map(line)].join('\n');
}

/** The command, the saved results, and what they were measured on. */
export function source(name, result) {
  const reruns = (result.reruns ?? []).map((rerun) => `Some rows come from a later run: ${sourceOfRun(name, rerun)}`);
  return [sourceOfRun(name, result), ...reruns].join('\n\n');
}

function sourceOfRun(name, { command, version, machine, etcd, flags }) {
  const software = [`Flotilla ${version}`, `Node.js ${machine.node.slice(1)}`, ...(etcd ? [`etcd ${etcd}`] : [])];
  // In these two, the flag applies only to a part.
  const warmUp =
    flags['warm-up'] === undefined || ['queue', 'archive'].includes(name)
      ? ''
      : ` Each row warms up for ${flags['warm-up']} s.`;
  return (
    `\`${command}\` ([data](../../bench/results/${name}.json))\n` +
    `with ${software.join(', ')}, on ${machine.cores} cores of an ${machine.model.trim()}.${warmUp}`
  );
}

export function geometricMean(values) {
  return Math.exp(values.reduce((sum, value) => sum + Math.log(value), 0) / values.length);
}

export function capitalized(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
