/**
 * Entry point of `npm run bench`. docs/reference/benchmarks.md explains the method and the results.
 *
 * The benchmarks share three load generators in `lib/`: `closed-loop.js`, `fixed-rate.js` and `bulk-load.js`. The first
 * two take a function that makes one call, through the client library, `node:http` or the leaner `connection-pool.js`.
 * `compare` and `curves` use an external tool instead: wrk, autocannon or etcd's `benchmark`.
 */
import { readFileSync } from 'node:fs';
import { constants } from 'node:os';

const [first, ...rest] = process.argv.slice(2);
const named = first !== undefined && !first.startsWith('-');
const name = named ? first : 'compare';
const args = named ? rest : process.argv.slice(2);

// By default a signal skips the 'exit' handlers, which stop the nodes and remove the directories.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.once(signal, () => process.exit(128 + constants.signals[signal]));
}

const benches = {
  compare: async () => (await import('./compare.js')).compare(args),
  client: async () => (await import('./client.js')).client(args),
  everyday: async () => (await import('./everyday.js')).everyday(args),
  ycsb: async () => (await import('./ycsb.js')).ycsb(args),
  fleet: async () => (await import('./fleet.js')).fleet(args),
  cold: async () => (await import('./cold.js')).cold(args),
  neighbours: async () => (await import('./neighbours.js')).neighbours(args),
  release: async () => (await import('./release.js')).release(args),
  distance: async () => (await import('./distance.js')).distance(args),
  mirrors: async () => (await import('./mirrors.js')).mirrors(args),
  zones: async () => (await import('./zones.js')).zones(args),
  routing: async () => (await import('./routing.js')).routing(args),
  curves: async () => (await import('./curves.js')).runCurves(args),
  scale: async () => (await import('./scale.js')).scale(args),
  traffic: async () => (await import('./traffic.js')).traffic(args),
  sustained: async () => (await import('./sustained.js')).sustained(args),
  capacity: async () => (await import('./capacity.js')).capacity(args),
  failover: async () => (await import('./failover.js')).failover(args),
  archive: async () => (await import('./archive.js')).archive(args),
  split: async () => (await import('./split.js')).split(args),
  join: async () => (await import('./join.js')).join(args),
  planner: async () => (await import('./planner.js')).planner(args),
  cliffs: async () => (await import('./cliffs.js')).cliffs(args),
  overload: async () => (await import('./overload.js')).overload(args),
  elastic: async () => (await import('./elastic.js')).elastic(args),
  queue: async () => (await import('./queue.js')).queue(args),
  interfaces: async () => (await import('./interfaces.js')).interfaces(args),
  publish: async () => (await import('./publish.js')).publish(args),
};

/** A benchmark's help text is the comment at the top of its file. The first line is its summary. */
function helpOf(benchmark) {
  const source = readFileSync(new URL(`${benchmark}.js`, import.meta.url), 'utf8');
  return source
    .slice('/**'.length, source.indexOf('*/'))
    .replace(/^ \* ?/gm, '')
    .trim();
}

function overview() {
  return [
    'Usage: npm run bench -- [NAME] [flags]',
    '',
    ...Object.keys(benches).map((each) => `  ${each.padEnd(15)}${helpOf(each).split('\n')[0]}`),
    '',
    'NAME defaults to compare. Use NAME --help to list its flags.',
  ].join('\n');
}

async function run() {
  // It checks the host around each of its benchmarks.
  if (name === 'publish') return benches.publish();
  const { withHostCheck } = await import('./lib/host.js');
  const { saveReport } = await import('./lib/report.js');
  saveReport(await withHostCheck(benches[name]));
}

if (!Object.hasOwn(benches, name)) {
  console.error(`Unknown benchmark "${name}". Choose one of: ${Object.keys(benches).join(', ')}`);
  process.exitCode = 2;
} else if (args.includes('--help') || args.includes('-h')) {
  console.log(named ? helpOf(name) : overview());
} else {
  await run().catch((error) => {
    // A message about a flag begins with the flag's name.
    if (!error.code?.startsWith?.('ERR_PARSE_ARGS') && !error.message.startsWith('--')) throw error;
    console.error(`${error.message}\nSee npm run bench -- ${name} --help`);
    process.exit(2);
  });
}
