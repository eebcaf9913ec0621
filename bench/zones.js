/**
 * Counts the calls that wait for a distant node and the round trips between regions, and times a distant move.
 *
 *   npm run bench -- zones [--parts far,regions] [--rows NAME,NAME] [--round-trip 80] [--calls 300] [--samples 24]
 *       [--partitions 12] [--out FILE]
 *   npm run bench -- zones --parts move [--round-trip 80] [--megabytes 400] [--out FILE]
 *
 * A relay in this process delays all traffic between zones by --round-trip milliseconds. Calls run one after another.
 *
 *   far      Two nodes are beside the client and lead, and a third is far. Each row makes --calls calls with a new
 *            client that has all addresses, the far one first. A call has waited if it took 90% of a round trip or
 *            more, so a stall of the machine counts too. On a busy machine, raise --round-trip.
 *   regions  Three regions have one node each, and the first leads. A client in each region warms up, and makes
 *            --samples calls of each row. The figure is their median time, divided by the round trip.
 *   move     The third region's replica of one idle partition, with --megabytes in values of 4,000 bytes, moves to a new
 *            node there. The rate counts from the start of its snapshot until it is installed. Not run by default.
 *
 * Exits with 1 if a call fails, if 1% of a row's calls wait, if a get takes more than one round trip, or if the move
 * stays below 80% of the default `placement.moveBytesPerSecondMax`.
 */
import { connect } from '../dist/client/connect.js';
import { defaults as settings } from '../dist/config/config.js';
import { Zones } from '../test/tools/chaos/zones.ts';
import { moveReplica } from './lib/distant-move.js';
import { Bars, median, namesIn, parseFlags, sleep, Table, writeReport } from './lib/report.js';
import { preload, rows } from './lib/zone-calls.js';

const defaults = {
  parts: 'far,regions',
  rows: '',
  'round-trip': 80,
  calls: 300,
  samples: 24,
  partitions: 12,
  megabytes: 400,
};
const regions = ['a', 'b', 'c'];
const regionRows = ['get', 'stale-get', 'set', 'scan', 'tagged-transaction', 'transaction'];
const warmUpCalls = 20;
const startTimeoutMs = 120_000;

export async function zones(args) {
  const flags = parseFlags(args, defaults);
  const parts = namesIn(flags, 'parts', ['far', 'regions', 'move']);
  const chosen = flags.rows === '' ? undefined : namesIn(flags, 'rows', Object.keys(rows));
  for (const name of ['round-trip', 'calls', 'samples', 'megabytes']) {
    if (flags[name] < 1) throw new Error(`--${name} must be at least 1`);
  }
  const far = parts.includes('far') ? await besideFarNode(chosen ?? Object.keys(rows), flags) : [];
  const trips = parts.includes('regions') ? await inRegions(chosen ?? regionRows, flags) : [];
  const move = parts.includes('move') ? await toDistantNode(flags) : undefined;

  const bars = new Bars();
  console.log('');
  if (far.length > 0) {
    const share = Math.max(...far.map(({ waited }) => waited)) / flags.calls;
    bars.check('calls that wait for the far node, worst row', 100 * share, 0.99, '%');
  }
  const get = trips.find(({ row }) => row === 'get');
  if (get !== undefined) bars.check('round trips of a get, worst region', Math.round(Math.max(...get.byRegion)), 1);
  if (move !== undefined) bars.least('share of the move rate', 100 * move.share, 80, '%');
  writeReport(flags, { far, trips, move, bars: bars.results });
  if (!bars.kept) process.exitCode = 1;
}

function besideFarNode(names, flags) {
  return withCluster({ nodeZones: ['far', 'near', 'near'], leaderZone: 'near' }, flags, async (urls) => {
    const table = new Table([['call', 20], ['waited'], ['median ms'], ['max ms']], `Of ${flags.calls} calls`);
    const results = [];
    for (const row of names) {
      // This warms up the nodes and this process. The measured client starts without any knowledge.
      await withStore(urls, (store) => timeCalls(row, { store, urls }, warmUpCalls));
      const times = await withStore(urls, (store) => timeCalls(row, { store, urls }, flags.calls));
      const waited = times.filter((ms) => ms >= 0.9 * flags['round-trip']).length;
      results.push({ row, title: rows[row].title, waited, medianMs: median(times) });
      table.row([row, waited, median(times).toFixed(1), Math.max(...times).toFixed(1)]);
    }
    return results;
  });
}

function inRegions(names, flags) {
  return withCluster({ nodeZones: regions, leaderZone: regions[0] }, flags, async (urls, network) => {
    const results = names.map((row) => ({ row, title: rows[row].title, byRegion: [] }));
    for (const region of regions) {
      network.clientZone = region;
      await withStore(urls, async (store) => {
        await timeCalls('get', { store, urls }, warmUpCalls);
        for (const { row, byRegion } of results) {
          byRegion.push(median(await timeCalls(row, { store, urls }, flags.samples)) / flags['round-trip']);
        }
      });
    }
    const columns = [['call', 20], ...regions.map((region) => [`from ${region}`])];
    const table = new Table(columns, `Round trips between regions, with the leaders in ${regions[0]}`);
    for (const { row, byRegion } of results) table.row([row, ...byRegion.map((count) => count.toFixed(1))]);
    return results;
  });
}

function toDistantNode(flags) {
  const layout = { nodeZones: [...regions, regions.at(-1)], nodes: regions.length, leaderZone: regions[0] };
  return withCluster(layout, { ...flags, partitions: 1 }, async (urls, _network, cluster) => {
    const move = await withStore(urls, (store) => moveReplica({ cluster, store }, flags.megabytes));
    const bytesPerSecond = move.bytes / move.transferSeconds;
    const columns = [['MB'], ['seconds'], ['MB/s'], ['votes after, s', 16]];
    const table = new Table(columns, `A move at ${flags['round-trip']} ms`);
    const figures = [move.bytes / 1e6, move.transferSeconds, bytesPerSecond / 1e6, move.voteSeconds];
    table.row(figures.map((figure) => figure.toFixed(1)));
    return { ...move, share: bytesPerSecond / settings.placement.moveBytesPerSecondMax };
  });
}

async function timeCalls(row, client, count) {
  const { open, prepare, call, close } = rows[row];
  const opened = await open?.(client);
  const times = [];
  for (let index = 0; index < count; index += 1) {
    const context = { ...client, opened, index };
    const prepared = await prepare?.(context);
    const startedAtMs = performance.now();
    await call({ ...context, prepared });
    times.push(performance.now() - startedAtMs);
  }
  await close?.(opened);
  return times;
}

async function withCluster({ nodeZones, nodes = nodeZones.length, leaderZone }, flags, measure) {
  const network = new Zones({
    zones: nodeZones,
    nodes,
    clientZone: leaderZone,
    roundTripMs: flags['round-trip'],
    partitions: flags.partitions,
    settings: { placement: { leaderZones: [leaderZone] } },
    timeoutMs: startTimeoutMs,
  });
  let cluster;
  try {
    cluster = await network.startCluster();
    const urls = cluster.nodes.map(({ url }) => url);
    await withStore(urls, async (store) => {
      await waitForLeaders(store, (nodeId) => network.zoneOf(nodeId) === leaderZone);
      await preload(store);
    });
    return await measure(urls, network, cluster);
  } finally {
    await cluster?.close();
    await network.close();
  }
}

async function waitForLeaders(store, isPreferred) {
  const deadlineAtMs = performance.now() + startTimeoutMs;
  while (!(await store.status()).partitions.every(({ leader }) => leader !== null && isPreferred(leader))) {
    if (performance.now() > deadlineAtMs) throw new Error('the leaders did not move to the preferred zone');
    await sleep(250);
  }
}

async function withStore(urls, use) {
  const store = connect(urls);
  try {
    return await use(store);
  } finally {
    await store.close();
  }
}
