/**
 * Compares the cost of a call on nine nodes with its cost on three separate clusters of three.
 *
 *   npm run bench -- scale [--rows set,get,mirrors,six] [--seconds 4] [--turns 5] [--warm-up 20] [--callers 64]
 *       [--no-control] [--sharded] [--out FILE]
 *
 * One machine cannot show the capacity that nodes add. Separate clusters scale perfectly and suffer as much from sharing
 * the machine, so they are the control. The share of linear scaling is their CPU time per call, divided by that of the
 * nine nodes in the same turn. Messages, packets (socket writes) and bytes are those between nodes, and requests are
 * those of clients. They depend on the machine only through the number of calls that share a batch.
 *
 * Each node has four partitions and --callers callers. Every three nodes have one client. Replicas and leaders are
 * rebalanced first, and each operation warms up once. The rows are:
 *
 *   set       store.set() of 256 bytes
 *   get       store.get()
 *   mirrors   store.set(), beside four mirrors per node of a prefix without writes
 *   six       the bytes per set between six nodes with such mirrors, divided by those without
 *
 * In the control, each client calls one cluster. With --sharded, its callers divide their keys among all three, so that
 * its batches are as small as those for nine nodes. --no-control omits the control and the shares. For counts alone, use:
 *
 *   npm run bench -- scale --rows set,mirrors --no-control --turns 1 --seconds 3 --warm-up 2
 *
 * Exits with 1 if a target is missed.
 */
import { Bars, median, parseFlags, Table, writeReport } from './lib/report.js';
import { waitAtRest } from './lib/processes.js';
import { ScaleSide } from './lib/scale-side.js';

const mirrorsPerNode = 4;
const rows = {
  set: { operation: 'set', mirrors: 0, shareMin: 0.85 },
  get: { operation: 'get', mirrors: 0, shareMin: 0.7 },
  mirrors: { operation: 'set', mirrors: mirrorsPerNode, shareMin: 0.7 },
};
const dataPeersMax = 4;
const watchedBytesRatioMax = 1.1;

/** Column title and decimals. */
const figures = {
  perSecond: ['calls/s', 0],
  cpuMicros: ['cpu µs/call', 1],
  messages: ['messages/call', 3],
  packets: ['packets/call', 3],
  bytes: ['bytes/call', 1],
  requests: ['requests/call', 3],
  elections: ['elections', 0],
};
const columns = [['row', 7], ['side', 7], ...Object.values(figures).map(([title]) => [title])];

export async function scale(args) {
  const flags = readFlags(args);
  const chosen = flags.rows.split(',');
  const names = Object.keys(rows).filter((name) => chosen.includes(name));
  const table = new Table([['turn'], ...columns], 'Runs');
  const runs = [];
  const record = (run) => {
    runs.push(run);
    table.row([run.turn, run.row, run.side, ...cells(run)]);
  };
  const dataPeers = names.length > 0 ? await compareNine(names, flags, record) : undefined;
  const watchedBytesRatio = chosen.includes('six') ? await compareSix(flags, record) : undefined;
  const medians = names.map((row) => summarize(row, runs));
  printMedians(medians);

  console.log();
  const bars = new Bars();
  for (const { row, share } of medians) {
    if (share !== undefined) bars.least(`${row}: share of linear scaling`, share.median, rows[row].shareMin);
  }
  if (dataPeers !== undefined) bars.check('peers with which one of nine nodes shares data', dataPeers, dataPeersMax);
  if (watchedBytesRatio !== undefined) {
    bars.check('bytes between six nodes, idle mirrors against none', watchedBytesRatio, watchedBytesRatioMax);
  }
  writeReport(flags, { medians, dataPeers, watchedBytesRatio, runs });
  if (!bars.kept) process.exitCode = 1;
}

function readFlags(args) {
  const known = [...Object.keys(rows), 'six'];
  const flags = parseFlags(args, {
    rows: known.join(','),
    seconds: 4,
    turns: 5,
    'warm-up': 20,
    callers: 64,
    'no-control': false,
    sharded: false,
  });
  const unknown = flags.rows.split(',').find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`--rows accepts ${known.join(', ')}, not "${unknown}"`);
  if (![flags.turns, flags.callers].every((count) => Number.isInteger(count) && count > 0)) {
    throw new Error('--turns and --callers must be positive integers');
  }
  if (flags.seconds <= 0) throw new Error('--seconds must be positive');
  return flags;
}

/** Returns the most peers with which one of the nine nodes shares data. */
async function compareNine(names, flags, record) {
  const sides = { nine: new ScaleSide(), ...(!flags['no-control'] && { control: new ScaleSide() }) };
  const all = Object.values(sides);
  const warm = new Set();
  try {
    await Promise.all([sides.nine.start([9]), sides.control?.start([3, 3, 3], flags)]);
    for (const row of names) {
      const { operation, mirrors } = rows[row];
      const run = (side, seconds) => side.run({ operation, callersPerNode: flags.callers, seconds });
      for (const side of all) {
        await side.mirror(mirrors);
        if (!warm.has(operation) && flags['warm-up'] > 0) await run(side, flags['warm-up']);
      }
      warm.add(operation);
      for (let turn = 1; turn <= flags.turns; turn += 1) {
        await waitAtRest(all.flatMap(({ pids }) => pids));
        for (const side of turn % 2 === 1 ? Object.keys(sides) : Object.keys(sides).toReversed()) {
          record({ turn, row, side, ...(await run(sides[side], flags.seconds)) });
        }
      }
    }
    return await sides.nine.dataPeers();
  } finally {
    await Promise.all(all.map((side) => side.stop()));
  }
}

/** Each side gets a new cluster and one turn after an equal warm-up, because batches grow as nodes warm up. */
async function compareSix({ callers, seconds }, record) {
  const load = { operation: 'set', callersPerNode: callers, seconds };
  const bytesBeside = async (side, mirrors) => {
    const six = new ScaleSide();
    try {
      await six.start([6]);
      await six.mirror(mirrors);
      await six.run(load);
      const run = await six.run(load);
      record({ turn: 1, row: 'six', side, ...run });
      return run.bytes;
    } finally {
      await six.stop();
    }
  };
  const plain = await bytesBeside('plain', 0);
  return (await bytesBeside('watched', mirrorsPerNode)) / plain;
}

function summarize(row, runs) {
  const turnsOf = (side) => runs.filter((run) => run.row === row && run.side === side);
  const mediansOf = (turns) =>
    Object.fromEntries(Object.keys(figures).map((name) => [name, median(turns.map((run) => run[name]))]));
  const nine = turnsOf('nine');
  const control = turnsOf('control');
  if (control.length === 0) return { row, nine: mediansOf(nine) };
  const shares = nine.map(({ cpuMicros }, at) => control[at].cpuMicros / cpuMicros);
  const share = { median: median(shares), least: Math.min(...shares), most: Math.max(...shares) };
  return { row, nine: mediansOf(nine), control: mediansOf(control), share };
}

function printMedians(medians) {
  const table = new Table([...columns, ['share (range)', 19]], 'Medians over the turns');
  for (const { row, nine, control, share } of medians) {
    const shown = share && `${share.median.toFixed(2)} (${share.least.toFixed(2)} to ${share.most.toFixed(2)})`;
    table.row([row, 'nine', ...cells(nine), shown ?? '']);
    if (control !== undefined) table.row([row, 'control', ...cells(control), '']);
  }
}

function cells(run) {
  return Object.entries(figures).map(([name, [, decimals]]) => run[name].toFixed(decimals));
}
