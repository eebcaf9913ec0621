/** The figures on more nodes. Each function takes saved results and returns Markdown. */
import { ratio, table } from './format.js';

export function scale({ medians, dataPeers, watchedBytesRatio }) {
  const titles = { set: 'Set', get: 'Get', mirrors: 'Set, beside 36 idle mirrors' };
  const cells = ({ cpuMicros, messages, packets, bytes, requests }) => [
    cpuMicros,
    messages.toFixed(3),
    packets.toFixed(3),
    bytes,
    requests.toFixed(3),
  ];
  const rows = medians.flatMap(({ row, nine, control, share: { median, least, most } }) => [
    [titles[row], 'Nine', `**${ratio(median)}** (${ratio(least)} to ${ratio(most)})`, ...cells(nine)],
    ['', 'Control', '', ...cells(control)],
  ]);
  const columns = ['Per call', 'Nodes', 'Share of linear scaling', 'CPU µs', 'Messages', 'Packets', 'Bytes'];
  return [
    table([...columns, 'Client requests'], rows, 2),
    `Each of the nine nodes shares data with at most ${dataPeers} peers. Six nodes with idle mirrors exchange ` +
      `${ratio(watchedBytesRatio)} times\nthe bytes that they do without.`,
  ].join('\n\n');
}

export function traffic({ runs }) {
  const titles = {
    idle: 'Idle',
    calls: '20 sets and 20 gets a second, and a lease',
    keyWatches: 'Watches of a key and of a tag, with events',
    connects: 'A new client every 5 s',
    tokens: 'Authentication',
    prefixWatches: 'An idle watch of a prefix without a tag',
  };
  const sizes = [...new Set(runs.map(({ nodes }) => nodes))];
  const cell = ({ total: { messages, bytes } }) =>
    `${Math.round(messages).toLocaleString('en-US')} / ${(bytes / 1000).toFixed(1)}`;
  return table(
    ['Messages / kB per second', ...sizes.map((nodes) => `${nodes} nodes`)],
    Object.entries(titles).map(([stage, title]) => [title, ...runs.filter((run) => run.stage === stage).map(cell)]),
  );
}
