/** The figures of `neighbours`. The function takes saved results and returns Markdown. */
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
