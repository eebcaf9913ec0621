/** `env` and `export` show one moment through nodes of either version, while a cluster is half upgraded. */
import { expect, test } from 'vitest';
import { connect } from '../../src/client/connect.ts';
import type { TestNode } from '../../src/testing/cluster.ts';
import { runInProcess } from '../cli/in-process.ts';
import { workingTree } from './support/builds.js';
import { replacer, startReleased, useRelease } from './support/upgrade.ts';

const release = useRelease();

test('env and export read what fits one page, and export refuses more', async () => {
  const { cluster, urls } = await startReleased(release, 3, { settings: { limits: { scanKeysMax: 300 } } });
  const [upgraded, released] = cluster.nodes as [TestNode, TestNode];
  await replacer(cluster, () => Promise.resolve())(upgraded, workingTree);
  await using store = connect(urls, { timeoutMs: 60_000 });
  const keys = ['a', 'b'].flatMap((folder) => Array.from({ length: 200 }, (_, at) => `${folder}/k${100 + at}`));
  await store.txn({ then: keys.map((key) => ({ op: 'put', key, value: 'v' })) });

  for (const { url } of [upgraded, released]) {
    const flotilla = (line: string) =>
      runInProcess([...line.split(' '), '--server', url, '--no-discovery', '--timeout', '60s']);
    expect((await flotilla('env a/')).stdout.match(/^export K\d+='v'$/gm)).toHaveLength(200);
    const exported = await flotilla('export --prefix b/k10 --prefix a/k29');
    expect([exported.code, exported.stdout.match(/\w\/k\d+/g)]).toEqual([0, keys.slice(190, 210)]);
    const tooLarge = await flotilla('export');
    expect([tooLarge.code, tooLarge.stderr]).toEqual([4, expect.stringMatching(/one page.*Finish the upgrade/)]);
    expect((await flotilla('export --no-atomic')).stdout).toContain('{"end":true,"keys":400}');
    expect((await flotilla('scan --marks')).stdout.match(/^\w\/k\d+$/gm)).toEqual(keys);
    expect((await flotilla('count --consistency latest')).stdout).toBe('400\n');
  }
}, 300_000);
