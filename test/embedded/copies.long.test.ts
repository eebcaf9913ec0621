/** Two installed copies of the package in one process. Each has its own LevelDB, and so its own table of locks. */
import { ClassicLevel } from 'classic-level';
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { open } from '../../src/embedded/open.ts';
import { installCopy, runModule, scratchDirectory } from './application.ts';

it('lets one of them open a directory, from any thread and by any path, and keeps it locked', async () => {
  const [directory, link] = [scratchDirectory(), join(scratchDirectory(), 'link')];
  symlinkSync(directory, link);
  const code = `
    import { execFileSync } from 'node:child_process';
    import { once } from 'node:events';
    import { Worker } from 'node:worker_threads';
    const [url, link] = ${JSON.stringify([pathToFileURL(join(installCopy(), 'dist/lib/embedded.js')).href, link])};
    const copy = await import(url);
    const outcomeOf = (opening) => opening.then(() => 'opened', (error) => error.code);
    const attempt = (from, report) => 'import(' + JSON.stringify(from) + ').then(({ open }) => open(' +
      JSON.stringify(link) + ')).then(() => "opened", (error) => error.code).then((code) => ' + report + '(code))';

    const racing = [open(directory), copy.open(directory), copy.open(link)];
    console.log(...(await Promise.all(racing.map(outcomeOf))).sort());
    await (await Promise.any(racing)).close();

    const store = await open(directory);
    console.log(await outcomeOf(copy.open(directory)), await outcomeOf(open(link)));
    const inWorker = attempt(url, 'require("node:worker_threads").parentPort.postMessage');
    console.log(...(await once(new Worker(inWorker, { eval: true, execArgv: [] }), 'message')));
    console.log(String(execFileSync(process.execPath, ['-e', attempt(url, 'console.log')])).trim());
    await store.set('key', 'kept');
    await store.close();
    console.log((await (await copy.open(link)).get('key')).text());`;
  const { stdout, ...rest } = await runModule(code, directory).exited;
  expect(stdout.replaceAll('directory_in_use', 'refused').trim().split('\n')).toEqual([
    'refused refused opened',
    'refused refused',
    'refused',
    'refused',
    'kept',
  ]);
  expect(rest).toEqual({ code: 0, stderr: '' });
});

it.runIf(process.platform === 'linux')('refuses a directory that version 0.2 has locked', async () => {
  const directory = scratchDirectory();
  const lock = new ClassicLevel(join(directory, 'lock'));
  await lock.open();
  await expect(open(directory)).rejects.toMatchObject({ code: 'directory_in_use' });
  // This child inherits the lock's descriptor.
  const attempt = `const outcome = () => open(directory).then(() => 'opened', (error) => error.message);
    console.log(await outcome());
    process.stdin.once('data', async () => (console.log(await outcome()), process.stdin.destroy()));`;
  const { child, printed, exited } = runModule(attempt, directory);
  await expect.poll(() => printed.stdout).toContain('in use by another process');
  await lock.close();
  child.stdin?.write('closed\n');
  expect((await exited).stdout).toMatch(/\nopened\n$/);
});
