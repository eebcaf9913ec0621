/** Root works on the directory of another user, as a container does with a mounted folder. */
import fs from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { open } from '../../src/embedded/open.ts';
import { root, runNode, scratchDirectory, startShared } from './application.ts';

const owner = 65_534;

const entriesOf = (directory: string): string[] => fs.readdirSync(directory, { recursive: true, encoding: 'utf8' });

const notOwned = (directory: string): string[] =>
  entriesOf(directory).filter((name) => fs.lstatSync(join(directory, name)).uid !== owner);

function ownersDirectory(): string {
  const directory = scratchDirectory();
  fs.chownSync(directory, owner, owner);
  return directory;
}

async function flotilla(...words: string[]): Promise<void> {
  const { code, stderr } = await runNode([join(root, 'dist/flotilla.js'), ...words, '--timeout', '30s']).exited;
  expect(code, stderr).toBe(0);
}

describe.runIf(process.geteuid?.() === 0)('root', () => {
  it('gives the owner its sockets and journals, and every file that the owner needs after a kill', async () => {
    const directory = ownersDirectory();
    const [host, guest] = [await startShared(directory), await startShared(directory)];
    await guest.ask(`(await store.lock('job'), 0)`);
    // More than a log segment and a memtable.
    await host.ask(`{ for (let n = 0; n < 6; n += 1) await store.set('key/' + n, Buffer.alloc(1000000)); }`);
    guest.child.kill('SIGSTOP');
    await host.kill();
    const isReadableLevelFile = (name: string): boolean =>
      /^state\/\d+\.(log|ldb)$/.test(name) && (fs.statSync(join(directory, name)).mode & 0o004) !== 0;
    expect(notOwned(directory).filter((name) => !isReadableLevelFile(name))).toEqual([]);
  });

  it("gives the owner of a store on root's volume every file, but none of the application's", async () => {
    const directory = scratchDirectory();
    await (await open(directory)).close();
    for (const name of entriesOf(directory)) fs.lchownSync(join(directory, name), owner, owner);
    const elsewhere = scratchDirectory();
    fs.writeFileSync(join(elsewhere, 'file'), '');
    fs.writeFileSync(join(directory, 'notes.txt'), '');
    fs.symlinkSync(elsewhere, join(directory, 'embedded/link'));
    await (await open(directory)).close();
    fs.rmSync(join(directory, 'embedded/link'));
    expect([notOwned(directory), notOwned(elsewhere)]).toEqual([['notes.txt'], ['file']]);
  });

  it("restores into the owner's empty directory, and runs further commands there", async () => {
    const [directory, file] = [ownersDirectory(), join(scratchDirectory(), 'backup.gz')];
    const source = await open(undefined, { temporary: true, timeoutMs: 30_000 });
    await writeFile(file, source.backup()).finally(() => source.close());
    await flotilla('restore', file, '--data', directory);
    expect(notOwned(directory)).toEqual([]);
    await flotilla('put', 'key', 'value', '--data', directory);
    expect(notOwned(directory)).toEqual([]);
  });
});
