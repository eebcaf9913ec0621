/** Every thread that runs a node limits its Buffer pool. Each starts here with Node's 64 KiB. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { run } from './program.ts';

/** Returns the size of a page that each thread allocates as it exits. */
async function pageBytes(start: (directory: string) => { words: string[]; script?: string }) {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-pool-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [probe, report] = [join(directory, 'probe.cjs'), join(directory, 'report')];
  writeFileSync(
    probe,
    `Buffer.poolSize = 65536;
    process.on('exit', () => {
      const page = Buffer.allocUnsafe(8).buffer;
      while (Buffer.allocUnsafe(8).buffer === page);
      const thread = require('node:worker_threads').isMainThread ? 'main' : 'worker';
      const line = JSON.stringify([thread, Buffer.allocUnsafe(8).buffer.byteLength]);
      require('node:fs').appendFileSync(${JSON.stringify(report)}, line + '\\n');
    });`,
  );
  const { words, ...options } = start(directory);
  await run(words, { ...options, cwd: directory, environment: { NODE_OPTIONS: `--require ${JSON.stringify(probe)}` } });
  const lines = readFileSync(report, 'utf8').trimEnd().split('\n');
  return Object.fromEntries(lines.map((line) => JSON.parse(line) as [string, number]));
}

it("a node's process has pages of 8 KiB", async () => {
  const { main } = await pageBytes((directory) => {
    // The node exits, because its data directory is a file.
    writeFileSync(join(directory, 'data'), '');
    return { words: ['start', '--data', 'data'] };
  });
  expect(main).toBeLessThanOrEqual(8192);
});

it("an embedded store's thread has pages of 8 KiB, and the application keeps its own", async () => {
  const { main, worker } = await pageBytes((directory) => {
    const script = join(directory, 'application.mjs');
    const embedded = JSON.stringify(new URL('../../dist/lib/embedded.js', import.meta.url));
    writeFileSync(script, `import { open } from ${embedded}; await (await open('data')).close();`);
    return { words: [], script };
  });
  expect(worker).toBeLessThanOrEqual(8192);
  expect(main).toBeGreaterThanOrEqual(65_536);
});
