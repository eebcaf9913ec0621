/** The figures of the `distance` benchmark, as Markdown. */
import { capitalized, figure, geometricMean, ratio, table } from './format.js';

const sides = { etcd3: '`etcd3`', auto: 'One partition', spread: '12, leaders spread' };

export function distance({ flags, trips, callers }) {
  const rowsOf = (results, cell) =>
    results.map(({ title, byTarget }) => [
      capitalized(title),
      ...Object.keys(sides).map((side) => cell(byTarget[side])),
    ]);
  const speeds = ['auto', 'spread'].map((layout) => `**${relativeSpeed(trips, layout)}**`);
  return [
    `With a round trip of ${flags['round-trip']} ms, the median call of one caller takes:`,
    table(
      ['Milliseconds (round trips)', ...Object.values(sides)],
      [
        ...rowsOf(trips, (own) => `${figure(Math.round(own.p50Ms))} (${own.trips.toFixed(1)})`),
        ['Speed relative to `etcd3`, geometric mean', '', ...speeds],
      ],
    ),
    `With a round trip of ${flags['callers-round-trip']} ms, sixteen callers share a client, and each pauses for up to ` +
      `${flags.pause} ms before a call:`,
    table(
      ['Mean milliseconds (relative to a lone caller)', ...Object.values(sides)],
      rowsOf(callers, (own) => `${figure(own.manyMs)} (${ratio(own.ratio)})`),
    ),
  ].join('\n\n');
}

function relativeSpeed(trips, layout) {
  return ratio(geometricMean(trips.map(({ byTarget }) => byTarget.etcd3.p50Ms / byTarget[layout].p50Ms)));
}
