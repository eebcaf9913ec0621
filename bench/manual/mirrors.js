/** The figures of the `mirrors` benchmark, as Markdown. */
import { byLayout } from './comparisons.js';
import { capitalized, table } from './format.js';
import { release } from './release.js';

const places = { leader: 'Its node leads all partitions', follower: 'It leads none', spread: 'It leads a third' };

export function mirrors({ opening, releases, distance }) {
  const rows = releases.flatMap(({ flags: { partitions }, rows: own }) => {
    const layout = partitions === 1 ? 'one partition' : `${partitions} partitions`;
    return own.map((row) => ({ ...row, title: `${row.title}, ${layout}` }));
  });
  const { flags } = releases[0];
  return [
    `The store has ${opening.flags.keys.toLocaleString('en-US')} keys, and each call opens a mirror, reads its values and closes it:`,
    byLayout(opening),
    'Each call lasts until the mirrors have its write:',
    release({ rows, flags }),
    `With a round trip of ${distance.flags['round-trip']} ms and ${distance.flags.partitions} partitions, a mirror has ` +
      `a write after this many trips. In parentheses are those of \`${flags.release}\`, until it had all the keys:`,
    tripsTable(distance.mirrors),
  ].join('\n\n');
}

function tripsTable(results) {
  const cellOf = ({ trips, releasedTrips }) =>
    trips.toFixed(1) + (releasedTrips === undefined ? '' : ` (${releasedTrips.toFixed(1)})`);
  const rows = Array.from(
    Map.groupBy(results, ({ title }) => title),
    ([title, own]) => [
      capitalized(title),
      ...Object.keys(places).map((name) => cellOf(own.find(({ place }) => place === name))),
    ],
  );
  return table(['Round trips', ...Object.values(places)], rows);
}
