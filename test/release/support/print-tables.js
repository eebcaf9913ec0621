/**
 * Runs every command that prints a table, and prints the facts of `columns.js`, which calls it with a patched build and
 * the log of its tables. The commands share this process, because starting one for each would take a minute.
 *
 * Each fact starts with the name of its case, so never rename a case. Add one for a new table, and for each flag or
 * state that changes the columns of a table.
 */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { load, recordedFile } from './builds.js';
import { until } from './record-level-2.js';
import * as states from './table-states.js';

const [build, log] = process.argv.slice(2);
const { runCommandLine } = await load(build, 'cli/program.js');
const facts = [];
let tablesRead = 0;

const dev = await startDev();
try {
  await printClusterTables(dev.url);
  await printKeyTables(dev.url);
  await printAuthTables(dev.url);
} finally {
  dev.child.kill();
  await once(dev.child, 'exit');
}
await printOfflineTables();
process.stdout.write(`${facts.join('\n')}\n`, () => process.exit(0));

async function printClusterTables(url) {
  const plain = ['status', 'node ls', 'partition ls', 'events', 'cert ls', 'upgrade status', 'upgrade finalize'];
  for (const line of plain) await headings(line, { url });
  await headings('status', { url, state: 'zones', edits: [states.zones] });
  await headings('status', { url, state: 'round trips', edits: [states.roundTrips] });
  await headings('status', { url, state: 'zones and round trips', edits: [states.roundTrips, states.zones] });
  for (const line of ['status', 'ops', 'partition ls', 'partition count']) {
    await headings(line, { url, state: 'a move and a split', edits: [states.moveAndSplit] });
  }
  await headings('history', { url, state: 'load', edits: [states.busyPartition] });
  for (const line of ['top', 'top --once --sort written']) {
    await headings(line, { url, state: 'load', edits: [states.load] });
  }
  const { stdout } = await run(['doctor', ...serverFlags(url)]);
  facts.push(`doctor: ${/^(ok) +(\S+) +\S/.exec(stdout)?.slice(1).join(' | ')} | TEXT`);
}

async function printKeyTables(url) {
  const store = (await load(build, 'client/connect.js')).connect(url, { timeoutMs: 60_000 });
  const { queue } = await load(build, 'libraries/queue/queue.js');
  await store.set('a/key', 'value');
  for (const line of ['locate a/key', 'du', 'du a/', 'changes a/key', 'changes --prefix a/']) {
    await headings(line, { url });
  }
  const scanned = await run(['scan', 'a/', '--values', ...serverFlags(url)]);
  facts.push(`scan a/ --values: ${scanned.stdout.trimEnd().replaceAll('\t', ' | ')}`);

  const { id } = await store.leases.grant({ ttl: '1h' });
  await store.lock('lock', { ttl: '1h' });
  for (const line of ['lease ls', 'locks', 'locks lock']) await headings(line, { url });
  await headings('lease get', { url, more: [id] });

  await queue(store, 'plain').add(1, { id: 'job', delay: '1h' });
  await queue(store, 'keyed').add(1, { id: 'job', key: 'key' });
  const staffed = queue(store, 'staffed');
  await staffed.schedule('yearly', { cron: '0 0 1 1 *', data: 1 });
  const worker = staffed.work(() => undefined);
  await until(async () => (await staffed.workers()).length > 0);
  const lists = ['queue list', 'queue show staffed', 'queue jobs plain --state delayed'];
  for (const line of [...lists, 'queue jobs keyed --state waiting']) await headings(line, { url });
  for (const line of ['queue show plain job', 'queue show keyed job']) await fields(line, url);
  await worker.stop();
  await store.close();
}

async function printAuthTables(url) {
  for (const line of ['role put app --read a/', 'role get app', 'role ls', 'auth status'])
    await headings(line, { url });
  const created = await run(['token', 'create', 'app', '--role', 'admin', '--json', ...serverFlags(url)]);
  const { id, token } = JSON.parse(created.stdout);
  await headings('token ls', { url });
  await headings('token get', { url, more: [id] });
  await headings('token limit', { url, more: [id, '--rate', '1000'] });
  process.env['FLOTILLA_TOKEN'] = token;
  await fields('auth whoami', url);
  await headings('auth enable --insecure', { url });
}

async function printOfflineTables() {
  // Every build opens this recording, in which transactions were left unfinished.
  for (const name of ['data', 'archive']) {
    execFileSync('tar', ['--no-same-owner', '-xzf', recordedFile('b23f8b3b', `${name}.tar.gz`)]);
  }
  await headings('recover --data n1 --lost n2,n4 --plan n1.plan');
  await headings('recover --data n1 --lost n2,n4');

  // These align their columns without `table`. `test/cli/tables.test.ts` notices another that does.
  const [heading, row] = (await run(['backup', 'archive', '--list'])).stdout.split('\n');
  facts.push(`backup archive --list: ${columnsOf(heading)}, in rows of ${row.split(/ +/).length} words`);
  const settings = (await run(['config', '--set', 'nodeId=n7'])).stdout;
  facts.push(`config --set nodeId=n7: ${columnsOf(/^nodeId .*/m.exec(settings)[0])}`);
}

/**
 * Adds the heading of each table that a command prints. `more` has the arguments that differ from run to run. `edits`
 * change the node's responses, to show the `state` of a larger or busier cluster.
 */
async function headings(line, { url = '', more = [], state = '', edits = [] } = {}) {
  const proxy = edits.length === 0 ? undefined : await startProxy(url, edits);
  const server = url === '' ? [] : serverFlags(proxy?.url ?? url);
  const name = state === '' ? line : `${line}, with ${state}`;
  const tables = printedTables(name, await run([...line.split(' '), ...more, ...server]));
  for (const [heading] of tables) facts.push(`${name}: ${columnsOf(heading)}`);
  proxy?.close();
}

/** For a table with a row for each field. A new field is no new column. */
async function fields(line, url) {
  const [rows] = printedTables(line, await run([...line.split(' '), ...serverFlags(url)]));
  for (const row of rows) facts.push(`${line}: ${columnsOf(row).replaceAll(/ \| [^|]*[^| ]/g, ' | VALUE')}`);
}

/** The lines of the tables that were made since the last call, as far as they were printed as whole lines. */
function printedTables(name, { stdout, stderr }) {
  const logged = existsSync(log) ? readFileSync(log, 'utf8').trimEnd().split('\n') : [];
  const printed = new Set(stdout.split('\n').map((line) => line.trim()));
  const tables = logged.slice(tablesRead).map((line) => JSON.parse(line).lines);
  tablesRead = logged.length;
  const found = tables.filter(([heading]) => printed.has(heading));
  assert.ok(found.length > 0, `"${name}" printed no table:\n${stdout}${stderr}`);
  return found;
}

function serverFlags(url) {
  return ['--server', url, '--timeout', '60s'];
}

function columnsOf(line) {
  return line.trim().split(/ {2,}/).join(' | ');
}

async function run(words) {
  const output = { stdout: '', stderr: '' };
  const streams = /** @type {const} */ (['stdout', 'stderr']);
  for (const name of streams) {
    process[name].write = (chunk, ...rest) => {
      output[name] += Buffer.from(chunk).toString();
      rest.find((one) => typeof one === 'function')?.();
      return true;
    };
  }
  await runCommandLine(words, undefined).finally(() => {
    for (const name of streams) delete process[name].write;
  });
  return output;
}

/** Starts the node for the other commands. */
async function startDev() {
  const port = await (await load(build, 'testing/ports.js')).freePortBlock([0, 100]);
  const words = ['dev', '--nodes', '1', '--partitions', '1', '--port', String(port), '--data', 'dev'];
  const child = spawn(process.execPath, [join(build, 'dist/main.js'), ...words], { stdio: ['ignore', 'pipe', 2] });
  process.on('exit', () => child.kill());
  let stdout = '';
  for await (const chunk of child.stdout.iterator({ destroyOnReturn: false })) {
    stdout += chunk;
    if (/^ +n1 .*\n/m.test(stdout)) break;
  }
  child.stdout.resume();
  for (const [heading] of printedTables('dev', { stdout, stderr: '' })) facts.push(`dev: ${columnsOf(heading)}`);
  return { child, url: `http://127.0.0.1:${port}` };
}

/** Passes GET requests to a node, and lets each edit change the JSON of the response. It advertises itself as the node. */
async function startProxy(url, edits) {
  const pass = async (request, response) => {
    const passed = await fetch(url + request.url);
    let text = (await passed.text()).replaceAll(url, own);
    for (const edit of edits.flatMap((one) => one[new URL(request.url, url).pathname] ?? [])) {
      const body = JSON.parse(text);
      edit(body);
      text = JSON.stringify(body);
    }
    const headers = [...passed.headers].filter(([name]) => /^(flotilla-|content-type)/.test(name));
    response.writeHead(passed.status, Object.fromEntries(headers)).end(text);
  };
  const server = createServer((request, response) => void pass(request, response).catch(() => response.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const own = `http://127.0.0.1:${server.address().port}`;
  return { url: own, close: () => server.close() };
}
