/** The figures of `neighbours`. Each function takes saved results and returns Markdown. */
import { electionsOf, p99Ratio, shareOfAlone } from '../lib/neighbour-figures.js';
import { capitalized, figure, ratio, table } from './format.js';

/** A cell with a slash shows Flotilla and then etcd. */
export function neighbours({ runs }) {
  const rows = pairsOf(runs).map(({ own, etcd }) => {
    const both = (cell) => `${cell(own)} / ${cell(etcd)}`;
    return [
      capitalized(own.title),
      both(({ neighbour }) => figure(neighbour.p99Ms)),
      own.slowdown,
      both(({ neighbour }) => figure(neighbour.failed) + (neighbour.isLeaseLost ? ', lease lost' : '')),
      both(electionsOf),
      own.load === 'quiet' ? '' : both(({ heavy }) => speedText(heavy)),
      own.alone === undefined ? '' : both((run) => ratio(shareOfAlone(run))),
    ];
  });
  return table(
    [
      'Heavy load: Flotilla / etcd',
      "Neighbour's p99 ms",
      'Times quiet',
      'Failed calls',
      'Elections',
      'Heavy client',
      'Times its rate alone',
    ],
    [...rows, ['Geometric mean of the ratios', `**${ratio(p99Ratio(runs))}**`, '', '', '', '', '']],
  );
}

/** The README's sentence. */
export function neighboursHeadline({ neighbours: { runs } }) {
  const pairs = pairsOf(runs).filter(({ own }) => own.load !== 'quiet');
  const etcdWins = pairs.filter(({ own, etcd }) => etcd.neighbour.p99Ms < own.neighbour.p99Ms).length;
  return (
    `Beside ${pairs.length} [heavy loads](docs/reference/benchmarks.md#beside-a-heavy-client), a light client's p99 averages ` +
    `${ratio(p99Ratio(runs))} times its p99 on etcd under the same load (geometric mean; lower is better). ` +
    `etcd has the lower p99 beside ${etcdWins} of the ${pairs.length}.`
  );
}

function pairsOf(runs) {
  return runs
    .filter(({ target }) => target === 'flotilla')
    .map((own) => ({ own, etcd: runs.find(({ load, target }) => load === own.load && target === 'etcd3') }));
}

function speedText({ perSecond, seconds, failed }) {
  const speed =
    perSecond === undefined ? `${ratio(seconds)} s` : `${(perSecond < 10 ? ratio : figure)(perSecond)} per s`;
  return failed === 0 ? speed : `${speed}, ${figure(failed)} failed`;
}
