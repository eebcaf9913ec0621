/** Figures and tables as the manual writes them. */

/** Whole numbers from 100 on, and one decimal below. */
export function figure(value) {
  const decimals = Number.isInteger(value) || Math.abs(value) >= 99.95 ? 0 : 1;
  return value.toLocaleString('en-US', { minimumFractionDigits: decimals, maximumFractionDigits: decimals });
}

export function ratio(value) {
  return value.toFixed(value >= 9.995 ? 1 : 2);
}

/** Numbers are formatted with `figure`. The first `textColumns` are aligned left, and the others right. */
export function table(titles, rows, textColumns = 1) {
  const line = (cells) => `| ${cells.map((cell) => (typeof cell === 'number' ? figure(cell) : cell)).join(' | ')} |`;
  const rule = `|${titles.map((_, at) => (at < textColumns ? '---' : '--:')).join('|')}|`;
  return [line(titles), rule, ...rows.map(line)].join('\n');
}

/** The command, the saved results, what they were measured on, and after which warm-up. */
export function source(name, result) {
  const { command, machine, host } = result;
  const sentences = [
    `\`${command}\` ([data](../../bench/results/${name}.json))\nwith ${software(result)}, on ${hardware(machine)}.`,
    ...warmUpSentences(name, result),
    ...(host === undefined ? [] : [hostSentence(host)]),
  ];
  return sentences.join(' ');
}

export function software({ version, machine, etcd, redis }) {
  const peers = [etcd && `etcd ${etcd}`, redis].filter(Boolean);
  return [`Flotilla ${version}`, `Node.js ${machine.node.slice(1)}`, ...peers].join(', ');
}

export function hardware({ cores, model }) {
  return `${cores} cores of an ${model.replaceAll(/\((R|TM)\)/g, '').trim()}`;
}

function warmUpSentences(name, { flags, warmUps }) {
  if (warmUps === undefined) {
    // In `cold`, the flag is only a limit.
    const isFixed = flags['warm-up'] !== undefined && name !== 'cold';
    return isFixed ? [`Each row warms up for ${flags['warm-up']} s.`] : [];
  }
  const calls = warmUps.map((one) => one.calls);
  const unsteady = warmUps.filter(({ isSteady }) => !isSteady).length;
  return [
    `The warm-ups took ${figure(Math.min(...calls))} to ${figure(Math.max(...calls))} calls.`,
    ...(unsteady === 0 ? [] : [`${unsteady} of the ${warmUps.length} ended at their time limit.`]),
  ];
}

function hostSentence({ before, after }) {
  const both = (name) => `${figure(Math.round(before[name]))} and ${figure(Math.round(after[name]))} µs`;
  return (
    `[Host](#checking-the-host) before and after: CPU task ${both('taskMicros')}, ` +
    `loopback round trip ${both('roundTripMicros')}, fsync ${both('fsyncMicros')}.`
  );
}

export function geometricMean(values) {
  return Math.exp(values.reduce((sum, value) => sum + Math.log(value), 0) / values.length);
}

export function capitalized(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
