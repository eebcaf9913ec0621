/**
 * The step of `record.js` that writes `archive.tar.gz`: an archive of three chains, the embedded store that it follows,
 * and in `expected.json` what that store held at each point. The second base is linked to the first chain, like a daily
 * one. The third follows a split, which ends a chain.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { load } from './builds.js';
import { until, untilSplit } from './record-level-2.js';
import { describeItem } from './record-level-3.js';

/** Without the ETags, which a restore changes. */
export async function archivedEntries(store) {
  const entries = [];
  for await (const item of store.scan({ metadata: true })) {
    const { etag: _etag, ...entry } = describeItem(item);
    entries.push(entry);
  }
  return entries;
}

export async function recordArchive(build, out) {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
  const store = await (await load(build, 'embedded/open.js')).open(join(directory, 'store'), { timeoutMs: 60_000 });
  const { followBackup } = await load(build, 'archive/backup.js');
  const bases = [];
  const onStored = ({ kind, path }) => kind === 'base' && bases.push(path);
  const backup = followBackup(store, join(directory, 'archive'), { every: '1h', credentials: true, onStored });
  const points = [];
  const addPoints = async () => {
    for (let round = 0; round < 3; round += 1) {
      await changeEveryKind(store, points.length);
      points.push({ at: await backup.flush(), entries: await archivedEntries(store) });
    }
  };

  await addPoints();
  await store.auth.putRole('app', { read: ['app/'] });
  await store.auth.createToken({ name: 'app', roles: ['app'] });
  await beginDailyBase(build, backup);
  await until(() => bases.length === 2);
  await addPoints();
  await store.cluster.splitPartition(1);
  await untilSplit(store, 2);
  await addPoints();
  assert(await backup.close());
  assert.equal(bases.length, 3);
  await store.close();

  writeFileSync(join(directory, 'expected.json'), JSON.stringify({ points }));
  const members = ['archive', 'store', 'expected.json'];
  execFileSync('tar', ['--numeric-owner', '-czf', join(out, 'archive.tar.gz'), '-C', directory, ...members]);
  rmSync(directory, { recursive: true });
}

/** Only the decision is replaced. The code that stores the base is unchanged. */
async function beginDailyBase(build, backup) {
  const { prototype } = (await load(build, 'archive/write/base-pace.js')).BasePace;
  const { isDue } = prototype;
  prototype.isDue = () => {
    prototype.isDue = isDue;
    return true;
  };
  await backup.flush();
}

async function changeEveryKind(store, point) {
  await store.set(Buffer.from([0, 255, point]), Buffer.from([255, 0, point]));
  await store.setJson(`ключ/${point}`, { point });
  await store.set(`ttl/${point}`, 'expires', { ttl: '3000d' });
  await store.set(`empty/${point}`, '');
  await store.delete(`empty/${point - 2}`);
  await store.increment('counter');
}
