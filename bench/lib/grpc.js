/**
 * Puts to etcd over gRPC with its own load generator, `benchmark`. To build it on Debian 12, enable `deb-src` and run:
 *
 *   apt-get install --no-install-recommends golang-go golang-etcd-server-dev golang-gopkg-cheggaaa-pb.v1-dev
 *   apt-get source --download-only etcd
 *   tar xf etcd_3.4.23.orig.tar.gz
 *   mkdir -p go/src && cp -r /usr/share/gocode/src/. go/src/
 *   mkdir go/src/go.etcd.io/etcd/tools && cp -r etcd-3.4.23/tools/benchmark go/src/go.etcd.io/etcd/tools/
 *   export GOPATH=$PWD/go GO111MODULE=off
 *   (cd go/src/go.etcd.io/etcd/tools/benchmark && go build -o ../../../../../../benchmark .)
 *
 * Then put it on the PATH, or pass `--grpc-benchmark ./benchmark`. Its clients share up to 100 connections.
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { spawnTied } from './processes.js';

/** As in etcd's own measurements, where 1,000 clients share 100 connections. */
const connectionsMax = 100;
/** The tool takes a number of puts, not a duration. A trial of this size estimates the rate. */
const trialPuts = 20_000;
const percentiles = [10, 25, 50, 75, 90, 95, 99, 99.9];

export function grpcBenchmarkAvailable(program) {
  return spawnSync(program, ['put', '--help']).error === undefined;
}

/**
 * The gRPC counterpart of `runWrk`, with the same result. The histogram has only the percentiles that the tool prints.
 * `connections` is the number of clients, each with one put in flight.
 */
export async function runGrpcBenchmark(program, { servers: [{ url, keys }], ...run }) {
  const { operation, connections, seconds, valueBytes, onBegin } = run;
  if (operation !== 'put')
    throw new Error(`the gRPC comparison does not support "${operation}": pass --operations put`);
  const put = async (total) => {
    const clients = ['--clients', connections, '--conns', Math.min(connections, connectionsMax)];
    const puts = ['--key-size', keys[0].length, '--val-size', valueBytes, '--key-space-size', keys.length];
    return resultOf(await outputOf(program, ['--endpoints', url, ...clients, 'put', ...puts, '--total', total]));
  };
  const trial = await put(trialPuts);
  onBegin?.();
  return put(Math.ceil((trial.requests / trial.seconds) * seconds));
}

async function outputOf(program, args) {
  const child = spawnTied(program, args.map(String), { stdio: ['ignore', 'pipe', 'ignore'] });
  let output = '';
  child.stdout.on('data', (chunk) => (output += chunk));
  const [code] = await once(child, 'close');
  if (code !== 0) throw new Error(`${program} exited with code ${code}: ${output}`);
  return output;
}

function resultOf(output) {
  const number = (pattern) => {
    const found = pattern.exec(output);
    if (found === null) throw new Error(`cannot parse the output of etcd's benchmark tool: ${output}`);
    return Number(found[1]);
  };
  const seconds = number(/Total:\s+([\d.]+) secs/);
  const requests = Math.round(number(/Requests\/sec:\s+([\d.]+)/) * seconds);
  const failed = [...output.matchAll(/^ {2}\[(\d+)\]\t/gm)].reduce((sum, [, count]) => sum + Number(count), 0);
  const histogram = percentiles.map((percent, i) => {
    const us = number(new RegExp(` ${percent}% in ([\\d.]+) secs`)) * 1e6;
    return [us, ((percent - (percentiles[i - 1] ?? 0)) / 100) * requests];
  });
  return { requests, seconds, errors: { status: failed }, histogram };
}
