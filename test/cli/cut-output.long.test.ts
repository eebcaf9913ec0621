/** A limit on the size of files makes a write stop short, as a disk does that fills. */
import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, beforeAll, expect, it } from 'vitest';
import { freePortBlock } from '../../src/testing/ports.ts';
import { startCluster } from '../start-cluster.ts';
import { Shell } from './shell.ts';

describe.runIf(process.platform === 'linux')('a command whose output is cut short', () => {
  const shell = new Shell();
  const failure = (reason: string) => ({ code: 1, stdout: '', stderr: `flotilla: cannot write ${reason}\n` });
  beforeAll(() => shell.store.set('k', 'v'.repeat(500_000)));

  it.each(['get k', 'scan', 'export', 'backup -', 'status --json', 'queue list', 'completion bash', '--help'])(
    'fails with one line: %s',
    async (command) => {
      // The limit is in blocks of 512 bytes.
      writeFileSync(join(shell.directory, 'out'), Buffer.alloc(511));
      const result = await shell.run(`ulimit -f 1; flotilla ${command} >>out`);
      expect(result).toEqual(failure('to standard output: file too large'));
    },
  );

  it('releases its lock', async () => {
    const result = await shell.run('flotilla lock l --ttl 1h >/dev/full');
    expect(result).toEqual(failure('to standard output: no space left on device'));
    expect((await shell.store.locks.get('l')).holder).toBeUndefined();
  });

  it('stops serving a console whose address is lost', async () => {
    await shell.run('mkdir embedded; flotilla export none | flotilla import - --data embedded');
    const result = await shell.run('flotilla console --data embedded >/dev/full');
    expect(result).toEqual(failure('to standard output: no space left on device'));
  });

  it('fails if that output is a report on standard error', async () => {
    writeFileSync(join(shell.directory, 'out'), Buffer.alloc(511));
    expect((await shell.run('ulimit -f 1; flotilla backup - --json >/dev/null 2>>out')).code).toBe(1);
  });

  it.each(['backup named', 'export --output named'])('leaves no named file: %s', async (command) => {
    expect(await shell.run(`ulimit -f 1; flotilla ${command}`)).toEqual(failure('named: file too large'));
    expect(existsSync(join(shell.directory, 'named'))).toBe(false);
  });

  it('leaves no configuration that would block the next "dev"', async () => {
    const port = await freePortBlock([0, 1, 2, 100, 101, 102]);
    const result = await shell.run(`ulimit -f 1; flotilla dev --data dev --port ${port}`);
    expect(result).toEqual(failure('dev/n1.json: file too large'));
    expect(readdirSync(join(shell.directory, 'dev'))).not.toContain('n1.json');
  });

  it('names the plan of a recovery', async ({ onTestFinished }) => {
    const cluster = await startCluster({ nodes: 1, partitions: 1 });
    onTestFinished(() => cluster.close());
    await cluster.nodes[0]!.kill();
    const result = await shell.run(
      `flotilla recover --data ${cluster.nodes[0]!.dataDir} --lost n2 --plan /dev/full >out`,
    );
    expect(result).toEqual(failure('/dev/full: no space left on device'));
  });

  it.each(['get k', 'export'])('ends quietly if its reader has seen enough: %s', async (command) => {
    expect((await shell.run(`{ (flotilla ${command}); echo $? >&2; } | head -c 1`)).stderr).toBe('0\n');
  });
});
