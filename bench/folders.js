/**
 * Measures how long a folder takes to open in a large store, with a scan that has a delimiter.
 *
 *   npm run bench -- folders [--keys 1000000] [--folders 1000] [--page 100] [--partitions 16] [--value-bytes 100]
 *       [--repeats 5] [--out FILE]
 *
 * The keys are spread evenly over --folders subfolders of one folder, so every partition holds keys of every subfolder.
 * The target is a first page of --page entries in under a second, the first time included.
 */
import http from 'node:http';
import { bulkLoad } from './lib/bulk-load.js';
import { LeaderMap } from './lib/partitions.js';
import { median, parseFlags, writeReport } from './lib/report.js';
import { send } from './lib/requests.js';
import { startFlotilla } from './lib/targets.js';

const bars = { openMs: 1000 };

export async function folders(args) {
  const flags = parseFlags(args, {
    keys: 1_000_000,
    folders: 1000,
    page: 100,
    partitions: 16,
    'value-bytes': 100,
    repeats: 5,
  });
  const { cluster, close } = await startFlotilla({ partitions: flags.partitions });
  const agent = new http.Agent({ keepAlive: true });
  try {
    const folderOf = (i) => `data/${String(i % flags.folders).padStart(6, '0')}/`;
    const keyOf = (i) => `${folderOf(i)}${i}`;
    const leaders = await LeaderMap.read(cluster);
    const { seconds } = await bulkLoad({ leaders, count: flags.keys, keyOf, valueBytes: flags['value-bytes'] });
    console.log(`${flags.keys} keys in ${flags.folders} subfolders, loaded in ${seconds.toFixed(1)} s`);
    const { page } = flags;
    const cases = [
      { name: 'the root', prefix: '', limit: page, entries: 1 },
      { name: 'a page of subfolders', prefix: 'data/', limit: page, entries: flags.folders },
      { name: 'a page of keys', prefix: folderOf(0), limit: page, entries: Math.ceil(flags.keys / flags.folders) },
      { name: 'all subfolders', prefix: 'data/', limit: flags.folders, entries: flags.folders },
    ];
    const summary = {};
    for (const each of cases) {
      const times = [];
      for (let i = 0; i < flags.repeats; i += 1) times.push(await open(agent, cluster.nodes[0], each));
      const worstMs = Math.max(...times);
      summary[each.name] = { medianMs: median(times), worstMs };
      const missed = each.limit === page && worstMs >= bars.openMs;
      if (missed) process.exitCode = 1;
      const verdict = each.limit === page ? ` (${missed ? 'MISSED' : 'ok'}, limit ${bars.openMs})` : '';
      console.log(
        `${each.name.padEnd(28)} median ${median(times).toFixed(0)} ms, worst ${worstMs.toFixed(0)} ms${verdict}`,
      );
    }
    writeReport(flags, { summary, bars });
  } finally {
    agent.destroy();
    await close();
  }
}

/** Reads `limit` entries, checks their number, and returns the milliseconds that it took. A slow page can be short. */
async function open(agent, { url }, { prefix, limit, entries }) {
  const startedAt = performance.now();
  const expected = Math.min(limit, entries);
  let found = 0;
  let cursor;
  do {
    const query = `prefix=${prefix}&delimiter=/&keys_only=true&limit=${limit - found}${cursor ? `&cursor=${cursor}` : ''}`;
    const response = await send(agent, 'GET', `${url}/v1/kv?${query}`);
    if (response.status !== 200) throw new Error(`the scan failed with status ${response.status}: ${response.body}`);
    const page = JSON.parse(response.body);
    found += page.items.length + page.prefixes.length;
    cursor = page.cursor;
  } while (cursor !== undefined && found < limit);
  const elapsedMs = performance.now() - startedAt;
  if (found !== expected) throw new Error(`"${prefix}" listed ${found} entries, expected ${expected}`);
  return elapsedMs;
}
