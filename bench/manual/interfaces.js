/** The figures of `interfaces`. The function takes saved results and returns Markdown. */
import { families } from '../lib/interfaces/rows.js';
import { median } from '../lib/median.js';
import { figure, geometricMean, ratio, table } from './format.js';

export function interfaces({ rows }) {
  const isLoop = ({ family }) => families[family].kind === 'loop';
  const rates = rows
    .filter(isLoop)
    .map((row) => [...labelsOf(row), row.callers, ...both(row, 'perSecond'), smallRatio(row.ratio)]);
  const times = rows
    .filter((row) => !isLoop(row))
    .map((row) => [...labelsOf(row), ...both(row, 'seconds').map((seconds) => 1000 * seconds), smallRatio(row.ratio)]);
  const worst = rows.reduce((lowest, row) => (row.ratio < lowest.ratio ? row : lowest));
  return [
    table(['Interface', 'Call', 'Peer', 'Callers', 'Calls/s', "Peer's", 'Ratio'], rates, 3),
    table(['Interface', 'Run', 'Peer', 'Milliseconds', "Peer's", 'Ratio'], times, 3),
    `The geometric mean of the ratios is **${ratio(geometricMean(rows.map((row) => row.ratio)))}**, ` +
      `and the lowest is ${smallRatio(worst.ratio)}.\n${memorySentences(rows)}`,
  ].join('\n\n');
}

function labelsOf({ family, title }) {
  return [families[family].title, title, families[family].peer];
}

/** The medians of Flotilla and of the peer. */
function both({ runs }, name) {
  return [runs.flotilla, runs.peer].map((own) => median(own.map((run) => run[name])));
}

/** Two decimals would leave a small ratio with a single digit. */
function smallRatio(value) {
  return value < 0.1 ? value.toPrecision(2) : ratio(value);
}

function memorySentences(rows) {
  const mibOf = (name, field) => {
    const { runs } = rows.find(({ row }) => row === name);
    return `${figure(Math.round(median(runs.flotilla.map((run) => run[field]))))} MiB`;
  };
  return (
    `Opening the filled embedded store adds ${mibOf('open-full', 'memoryMiB')} to its process. ` +
    `During the large backup, a node grows by ${mibOf('backup-large', 'nodeGrowthMiB')}.\nThe command uses ` +
    `${mibOf('backup-large', 'memoryMiB')} of anonymous memory for that backup, and ` +
    `${mibOf('restore-large', 'memoryMiB')} for its restore.`
  );
}
