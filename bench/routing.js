/**
 * Compares forwarding with redirects, for plain HTTP that is sent to a follower.
 *
 *   npm run bench -- routing [--operations get,put] [--callers 1,64] [--connections kept,new] [--seconds 2] [--turns 5]
 *       [--warm-up 30] [--keys 2000] [--value-bytes 256] [--partitions 12] [--out FILE]
 *
 * Every call goes to a node that does not lead its key. It is either forwarded, or it asks for a 307 and follows it. Like
 * most HTTP clients, the caller remembers no leader. With `kept`, connections stay open. With `new`, each request opens
 * one, as curl in a script does. The two routes take turns on one cluster, in alternating order, and a ratio is the
 * median over the pairs of turns. A failed call or a leader change fails the run.
 *
 * Exits with 1 if forwarding has the lower throughput in any case.
 */
import http from 'node:http';
import { closedLoop } from './lib/closed-loop.js';
import { cpuSeconds, waitBriefly } from './lib/processes.js';
import { Bars, median, namesIn, parseFlags, Table, writeReport } from './lib/report.js';
import { send } from './lib/requests.js';
import { startFlotilla } from './lib/targets.js';
import { warmUp, warmUpSecondsMax } from './lib/warm-up.js';
import { leaderOnly, noiseText, numberedKey } from './lib/wire.js';

const routes = ['forward', 'redirect'];
/** The reported figures: column title and decimals. */
const figures = {
  perSecond: ['calls/s', 0],
  p50Ms: ['p50 ms', 2],
  p99Ms: ['p99 ms', 2],
  requests: ['requests/call', 2],
  peerMessages: ['peer messages/call', 2],
  clientCpuMicros: ['client µs/call', 0],
  serverCpuMicros: ['servers µs/call', 0],
};

export async function routing(args) {
  const flags = parseFlags(args, {
    operations: 'get,put',
    callers: '1,64',
    connections: 'kept,new',
    seconds: 2,
    turns: 5,
    'warm-up': warmUpSecondsMax,
    keys: 2000,
    'value-bytes': 256,
    partitions: 12,
  });
  const cases = casesOf(flags);
  const target = await startFlotilla({ partitions: flags.partitions });
  try {
    const keys = Array.from({ length: flags.keys }, (_, number) => numberedKey('routing-', number));
    const value = () => noiseText(flags['value-bytes']);
    await target.preload(await target.servers(keys), value);
    const results = [];
    const table = new Table([['case', 26], ['route', 8], ...Object.values(figures).map(([title]) => [title, 7])]);
    for (const one of cases) {
      const result = await compareRoutes({ ...one, target, keys, value }, flags);
      results.push({ ...one, ...result });
      for (const route of routes) table.row([titleOf(one), route, ...cellsOf(result.medians[route])]);
    }
    console.log('\nThroughput of forwarding, relative to redirects');
    const summary = new Bars();
    for (const result of results) summary.least(titleOf(result), result.ratio, 1);
    writeReport(flags, { results, summary: summary.results });
    if (!summary.kept) process.exitCode = 1;
  } finally {
    await target.close();
  }
}

function casesOf(flags) {
  const counts = flags.callers.split(',').map(Number);
  if (!counts.every((count) => Number.isInteger(count) && count > 0)) {
    throw new Error(`--callers accepts positive integers, not "${flags.callers}"`);
  }
  if (!(flags.seconds > 0 && flags.turns >= 1)) throw new Error('--seconds and --turns must be positive');
  return namesIn(flags, 'connections', ['kept', 'new']).flatMap((connections) =>
    namesIn(flags, 'operations', ['get', 'put']).flatMap((operation) =>
      counts.map((callers) => ({ connections, operation, callers })),
    ),
  );
}

async function compareRoutes(load, { seconds, turns, 'warm-up': secondsMax }) {
  const steps = routes.map((route) => (stepSeconds) => run(load, route, stepSeconds));
  await warmUp(steps, { secondsMax });
  const runs = { forward: [], redirect: [] };
  for (let turn = 0; turn < turns; turn += 1) {
    for (const route of turn % 2 === 0 ? routes : routes.toReversed()) {
      await waitBriefly(load.target.pids());
      runs[route].push(await run(load, route, seconds));
    }
  }
  const ratio = median(runs.forward.map(({ perSecond }, turn) => perSecond / runs.redirect[turn].perSecond));
  return { ratio, medians: { forward: mediansOf(runs.forward), redirect: mediansOf(runs.redirect) }, runs };
}

async function run({ target, keys, value, operation, callers, connections }, route, seconds) {
  const leadership = await target.leadership();
  const urls = atFollowers(await target.servers(keys));
  const agent = new http.Agent({ keepAlive: connections === 'kept' });
  const method = operation.toUpperCase();
  const headers = route === 'redirect' ? leaderOnly : {};
  let requests = 0;
  const call = async () => {
    const options = { headers, body: method === 'PUT' ? value() : undefined };
    for (let url = urls[Math.floor(Math.random() * urls.length)]; ;) {
      const response = await send(agent, method, url, options);
      requests += 1;
      if (response.status === 200) return;
      if (response.status !== 307) throw new Error(`${method} ${url}: ${response.status} ${response.body}`);
      url = response.headers.location;
    }
  };

  const { peerMessages } = await target.traffic();
  const cpuBefore = cpuSeconds(target.pids());
  const result = await closedLoop({ callers, seconds, call }).finally(() => agent.destroy());
  const serverCpuSeconds = cpuSeconds(target.pids()) - cpuBefore;
  if ((await target.leadership()) !== leadership) throw new Error('a leader changed during the run');
  const { histogram, succeeded: calls } = result;
  return {
    calls,
    perSecond: calls / result.seconds,
    p50Ms: histogram.getValueAtPercentile(50) / 1000,
    p99Ms: histogram.getValueAtPercentile(99) / 1000,
    requests: requests / calls,
    peerMessages: ((await target.traffic()).peerMessages - peerMessages) / calls,
    clientCpuMicros: result.cpuMicros / calls,
    serverCpuMicros: (serverCpuSeconds * 1e6) / calls,
  };
}

/** The URL of each key at each node that does not lead it. */
function atFollowers(servers) {
  return servers.flatMap((leader) =>
    servers.filter((other) => other !== leader).flatMap(({ url }) => leader.keys.map((key) => `${url}/v1/kv/${key}`)),
  );
}

function mediansOf(runs) {
  return Object.fromEntries(Object.keys(figures).map((figure) => [figure, median(runs.map((one) => one[figure]))]));
}

function titleOf({ operation, callers, connections }) {
  return `${operation} ${callers}, ${connections} connections`;
}

function cellsOf(medians) {
  return Object.entries(figures).map(([figure, [, decimals]]) => medians[figure].toFixed(decimals));
}
