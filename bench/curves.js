/**
 * Measures scaling with connections, value size, key count, partitions, batch size and log store.
 *
 *   npm run bench -- curves [--curves connections,values,keys,partitions,batch,log-store]
 *       [--seconds 8] [--points 1,64,1024] [--turns 1] [--operations put,get] [--connections 64]
 *       [--keys 100000] [--value-bytes 256] [--warm-up 10] [--settings JSON] [--keep-clusters]
 *       [--generator wrk|autocannon] [--out FILE]
 *
 * The load is a closed loop against each key's leader; batches go to any node. Flags set the parameters that a curve
 * does not vary. --points replaces the default points of a single curve. Results are medians over the turns. An
 * invalid run is retried once, then omitted.
 *
 * A point that needs its own cluster gets a new one in each turn. --keep-clusters keeps them all running and
 * alternates between them, which cancels out changes in machine speed. Use turns of at least 8 s, because groups send
 * extra heartbeats when they leave quiescence.
 *
 * `npm run bench -- scale` measures more nodes. `--curves nodes` runs it after any other curves, with its own defaults.
 */
import { bulkLoad } from './lib/bulk-load.js';
import { lineChart, short } from './lib/charts.js';
import { measure } from './lib/measure.js';
import { LeaderMap } from './lib/partitions.js';
import { waitAtRest } from './lib/processes.js';
import { median, parseFlags, Table, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';
import { chooseGenerator } from './lib/wrk.js';
import { scale } from './scale.js';

/** Points 1 and 2 of the curve `log-store`. */
const logStores = ['wal', 'leveldb'];

/** `run` varies the load on one cluster, `cluster` needs a new one for each point. */
const curves = {
  connections: {
    title: 'Connections',
    points: [1, 4, 16, 64, 256, 1024],
    run: (connections) => ({ connections }),
  },
  values: {
    title: 'Value size',
    text: bytesText,
    points: [16, 256, 4096, 65_536, 262_144, 1_048_576],
    run: (valueBytes, { keys, connections }) => ({
      valueBytes,
      keys: Math.min(keys, Math.ceil(storedBytesMax / valueBytes)),
      connections: Math.min(connections, Math.ceil(inFlightBytesMax / valueBytes)),
    }),
  },
  keys: { title: 'Keys stored', points: [10_000, 100_000, 1_000_000, 5_000_000], run: (keys) => ({ keys }) },
  partitions: { title: 'Partitions', points: [3, 12, 48, 128, 256], cluster: (partitions) => ({ partitions }) },
  batch: {
    title: 'Batch size',
    points: [1, 10, 100, 1000],
    run: (batchSize) => ({ batchSize, connections: batchConnections }),
    operations: ['batch'],
  },
  'log-store': {
    title: 'Log store',
    points: [1, 2],
    text: (at) => logStores[at - 1],
    cluster: (at, settings) => ({
      settings: { ...settings, storage: { ...settings.storage, logStore: logStores[at - 1] } },
    }),
  },
};

/** Fewer connections, because each batch is as much work as many puts. */
const batchConnections = 16;
/** Caps the data stored per value size, so larger values get fewer keys. */
const storedBytesMax = 256 * 2 ** 20;
/** Caps the bytes in flight. With many large values, leaders appear stalled and are replaced. */
const inFlightBytesMax = 8 * 2 ** 20;
/** The generator holds a request per key, so it uses an evenly spaced sample of at most this many. */
const drawnKeysMax = 1_000_000;
const restTimeoutMs = 600_000;

export async function runCurves(args) {
  const flags = parseFlags(args, {
    curves: Object.keys(curves).join(','),
    seconds: 8,
    points: '',
    turns: 1,
    operations: 'put,get',
    connections: 64,
    keys: 100_000,
    'value-bytes': 256,
    'warm-up': 10,
    settings: '{}',
    'keep-clusters': false,
    generator: 'wrk if there',
  });
  const chosen = flags.curves.split(',');
  const names = chosen.filter((name) => name !== 'nodes');
  if (names.length > 0) await runNamed(names, flags);
  if (!chosen.includes('nodes')) return;
  console.log('`npm run bench -- scale` has replaced the curve "nodes". Running it with its own defaults.');
  await scale(names.length === 0 && flags.out !== undefined ? ['--out', flags.out] : []);
}

async function runNamed(names, flags) {
  const generator = chooseGenerator(flags.generator);
  const unknown = names.find((name) => !Object.hasOwn(curves, name));
  if (unknown !== undefined) throw new Error(`--curves accepts ${Object.keys(curves).join(', ')}, not "${unknown}"`);
  if (flags.points !== '' && names.length > 1)
    throw new Error('--points needs a single curve: select one with --curves');
  const odd = flags.operations.split(',').find((operation) => !['put', 'get'].includes(operation));
  if (odd !== undefined) throw new Error(`--operations accepts put and get, not "${odd}"`);
  if (!Number.isInteger(flags.turns) || flags.turns < 1)
    throw new Error(`--turns must be a positive integer, not ${flags.turns}`);
  const results = {};
  for (const name of names) {
    const curve = { operations: flags.operations.split(','), ...curves[name] };
    const points = flags.points === '' ? curve.points : flags.points.split(',').map(Number);
    const rows = await runCurve({ ...curve, points }, { ...flags, generator });
    const bends = Object.fromEntries(
      curve.operations.map((operation) => {
        const own = rows.filter((row) => row.operation === operation);
        return [operation, bendOf(own.map(({ at, perSecond }) => [at, perSecond]))];
      }),
    );
    const said = Object.entries(bends).map(([operation, bend]) => describeBend(operation, bend, curve.text));
    console.log(said.join('\n'));
    results[name] = { rows, bends, said };
  }
  const sections = Object.entries(results).map(([name, result]) => sectionOf(curves[name], result));
  writeReport(flags, { curves: results }, { title: 'Scaling curves', sections });
}

async function runCurve(curve, flags) {
  const { title, points, operations } = curve;
  const rows = await runTurns(curve, flags);
  if (flags.turns === 1) return rows;
  const table = new Table(columnsOf(title), `${title}: medians over the turns`);
  const figures = ['perSecond', 'p50Ms', 'p99Ms', 'cpuMicrosPerOperation', 'cores'];
  return points.flatMap((at) =>
    operations.flatMap((operation) => {
      const own = rows.filter((row) => row.at === at && row.operation === operation);
      if (own.length === 0) return [];
      const medians = Object.fromEntries(figures.map((figure) => [figure, median(own.map((row) => row[figure]))]));
      const row = { at, operation, ...medians, turns: own };
      table.row(cellsOf(row, curve.text));
      return [row];
    }),
  );
}

function columnsOf(title) {
  return [[title, 12], ['operation'], ['/s', 7], ['p50 ms', 8], ['p99 ms', 8], ['cpu µs/op'], ['cores']];
}

function cellsOf({ at, operation, perSecond, p50Ms, p99Ms, cpuMicrosPerOperation, cores }, text = short) {
  const times = [p50Ms, p99Ms].map((ms) => ms.toFixed(2));
  return [text(at), operation, perSecond.toFixed(0), ...times, cpuMicrosPerOperation.toFixed(0), cores.toFixed(2)];
}

/** Alternates the order (A B, B A), so that drift in machine speed affects all points alike. */
function inTurns(points, turns) {
  return Array.from({ length: turns }, (_, turn) => (turn % 2 === 0 ? points : points.toReversed())).flat();
}

async function runTurns({ title, text, points, run, cluster, operations }, flags) {
  const table = new Table(columnsOf(title), title);
  const rows = [];
  const stages = new Map();
  const closeAll = async () => {
    for (const [name, stage] of stages) {
      stages.delete(name);
      await stage.close();
    }
  };
  try {
    for (const at of inTurns(points, flags.turns)) {
      if (cluster !== undefined && !flags['keep-clusters']) await closeAll();
      const name = cluster === undefined ? title : at;
      const stage = stages.get(name) ?? (await Stage.start(flags, cluster?.(at, JSON.parse(flags.settings))));
      stages.set(name, stage);
      const load = {
        connections: flags.connections,
        valueBytes: flags['value-bytes'],
        keys: flags.keys,
        seconds: flags.seconds,
        ...run?.(at, flags),
      };
      await stage.fill(load);
      for (const operation of operations) {
        const figures = await stage.measure({ ...load, operation });
        if (figures === undefined) continue;
        rows.push({ at, ...figures });
        table.row(cellsOf({ at, ...figures }, text));
      }
    }
    return rows;
  } finally {
    await closeAll();
  }
}

/** A warmed-up cluster and the keys stored in it. */
class Stage {
  #target;
  #generator;
  #stored = new Map();
  #drawn;

  static async start(flags, cluster) {
    const stage = new Stage();
    stage.#generator = flags.generator;
    stage.#target = await startFlotilla({ settings: JSON.parse(flags.settings), ...cluster });
    try {
      const operations = flags.operations.split(',');
      const seconds = flags['warm-up'] / operations.length;
      const load = { connections: flags.connections, valueBytes: flags['value-bytes'], seconds };
      await stage.fill({ ...load, keys: 10_000 });
      if (seconds > 0) for (const operation of operations) await stage.measure({ ...load, operation });
      return stage;
    } catch (error) {
      await stage.close();
      throw error;
    }
  }

  /** Stores any missing keys of this value size, and selects them for the next measurement. */
  async fill({ keys: count, valueBytes }) {
    const before = this.#stored.get(valueBytes) ?? 0;
    const keyOf = (i) => `curve-${valueBytes}-${i}`;
    if (count > before) {
      const leaders = await LeaderMap.read(this.#target.cluster);
      await bulkLoad({ leaders, count: count - before, keyOf: (i) => keyOf(before + i), valueBytes });
      this.#stored.set(valueBytes, count);
      await waitAtRest(this.#target.pids(), restTimeoutMs);
    }
    const step = Math.max(1, count / drawnKeysMax);
    this.#drawn = Array.from({ length: Math.floor(count / step) }, (_, i) => keyOf(Math.floor(i * step)));
  }

  /** Returns undefined if both attempts were invalid. */
  async measure(load) {
    const target = this.#target;
    for (let attempt = 1; attempt <= 2; attempt += 1) {
      const servers = load.operation === 'batch' ? target.anyServers(this.#drawn) : await target.servers(this.#drawn);
      const contender = { name: 'flotilla', target, load: servers, dialect: 'flotilla' };
      try {
        return await measure(contender, { ...load, generator: this.#generator });
      } catch (error) {
        console.log(`${error.message}${attempt === 1 ? '; retrying' : '; omitting this point'}`);
        await waitAtRest(target.pids(), restTimeoutMs);
      }
    }
    return undefined;
  }

  close() {
    return this.#target.close();
  }
}

function bytesText(bytes) {
  if (bytes < 1024) return `${bytes} B`;
  return bytes < 2 ** 20 ? `${bytes / 1024} KiB` : `${bytes / 2 ** 20} MiB`;
}

const bendTimesMin = 1.25;

/**
 * Finds the knee: the point farthest from the straight line between the endpoints, on logarithmic axes. Returns
 * undefined if it is within a factor of `bendTimesMin` of that line.
 */
function bendOf(points) {
  if (points.length < 3) return undefined;
  const logs = points.map(([x, y]) => [Math.log(x), Math.log(y)]);
  const [[x0, y0], [x1, y1]] = [logs[0], logs.at(-1)];
  const offs = logs.map(([x, y]) => y - (y0 + ((y1 - y0) * (x - x0)) / (x1 - x0)));
  const farthest = offs.reduce((best, off, i) => (Math.abs(off) > Math.abs(offs[best]) ? i : best), 0);
  const times = Math.exp(offs[farthest]);
  return Math.max(times, 1 / times) < bendTimesMin ? undefined : { at: points[farthest][0], times };
}

function describeBend(operation, bend, text = short) {
  if (bend === undefined) return `${operation}: no knee`;
  return `${operation}: knee at ${text(bend.at)}, ${bend.times.toFixed(1)} times the straight line between the endpoints`;
}

function sectionOf({ title, text }, { rows, bends, said }) {
  const series = Object.keys(bends);
  const plot = (name, unit, ...figures) => {
    const lines = series.flatMap((operation) =>
      figures.map(([figure, dashed]) => ({
        series: operation,
        dashed,
        points: rows.filter((row) => row.operation === operation).map((row) => [row.at, row[figure]]),
        bend: figure === 'perSecond' ? bends[operation]?.at : undefined,
      })),
    );
    return lineChart({ title: name, unit, xTitle: title, xText: text, series, lines });
  };
  return {
    title,
    note: `${said.join('. ')}.`,
    plots: [
      plot('Throughput', 'operations per second; a ring marks the knee', ['perSecond']),
      plot('Latency', 'ms; line: median, dashes: 99th percentile', ['p50Ms'], ['p99Ms', 'p99']),
      plot('CPU time', 'µs per operation, all nodes', ['cpuMicrosPerOperation']),
      plot('CPU use', 'cores, all nodes', ['cores']),
    ],
  };
}
