/** The seed of random tests, `npm run test:soak`, and the summary with which CI ends. */
import { spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { randomTests } from '../../config/test/random-tests.js';
import { createSmallProject, root } from './small-project.ts';

/** A checkout with the real configuration and two tests. */
let project: string;

const failingTest = `
  import * as fc from "fast-check";
  import { test } from "vitest";
  import { seededRandom } from "./seed.ts";
  test("draws", async () => {
    const drawn = [await fc.sample(fc.noBias(fc.nat()), { numRuns: 1 }), Math["random"](), seededRandom("own").next()];
    throw new Error("drew " + drawn.join());
  });`;
const passingTest = 'import * as fc from "fast-check"; import { test } from "vitest"; test("passes", () => fc.nat());';

beforeAll(() => {
  project = createSmallProject();
  // With single quotes above, this file would itself count as a random test.
  writeFileSync(join(project, 'test/fails.test.ts'), failingTest.replaceAll('"', "'"));
  writeFileSync(join(project, 'test/passes.test.ts'), passingTest.replaceAll('"', "'"));
});
afterAll(() => rmSync(project, { recursive: true, force: true }));

function shell(command: string) {
  const env = { ...process.env, TEST_SEED: '', NO_COLOR: '1' };
  const { status, stdout, stderr } = spawnSync(command, { cwd: project, env, shell: true, encoding: 'utf8' });
  const output = stdout + stderr;
  return { status, output, drawn: /Error: drew (\S+)/.exec(output)?.[1]?.split(',') ?? [] };
}

test('a soak draws other numbers than the default seed, and prints the command that repeats its failure', () => {
  const soak = shell('node config/test/soak.js --minutes 1 fails');
  expect([soak.status, soak.drawn.length], soak.output).toEqual([1, 3]);
  expect(shell(/^Repeat: (.*)/m.exec(soak.output)![1]!).drawn).toEqual(soak.drawn);

  const usual = shell('npx vitest run --config config/vitest.config.ts');
  expect(usual.output).toContain('The seed was 1.');
  expect(usual.drawn.filter((number) => !soak.drawn.includes(number))).toHaveLength(3);
});

test('a soak without a failure ends after its time', () => {
  const { status, output } = shell('node config/test/soak.js --minutes 0.001 passes');
  expect(output).toContain('No failure. Files covered: 1 of 1.');
  expect(status).toBe(0);
});

test('the summary of several runs has their failures, unfinished files, slowest files and totals', () => {
  const killedTest = "import { test } from 'vitest'; test('dies', () => process.kill(process.pid, 'SIGKILL'));";
  writeFileSync(join(project, 'test/killed.test.ts'), killedTest);
  onTestFinished(() => rmSync(join(project, 'test/killed.test.ts')));
  for (const files of ['fails passes', 'killed']) {
    shell(`TEST_LOG=log node_modules/.bin/vitest run --config config/vitest.config.ts ${files}`);
  }
  const { output } = shell('node config/test/print-log.js log');
  expect(output).toMatch(/FAILED test\/fails.test.ts\ndraws\ndrew .*\n +at .*fails.test.ts/);
  expect(output).toMatch(/FAILED test\/killed.test.ts\nIt did not finish/);
  expect(output).toContain('FAILED Unhandled errors');
  expect(output).toMatch(/The ten slowest files:\n( +\d+ s {2}test\/.*\n){2}\n1 passed, 3 failed, 0 skipped\n$/);
});

test('the summary shows the value that an assertion rejected', () => {
  const rejected = "Array.from({ length: 30 }, (_, index) => 'fault ' + index)";
  const code = `import { expect, test } from 'vitest'; test('lists', () => expect(${rejected}).toEqual([]));`;
  writeFileSync(join(project, 'test/lists.test.ts'), code);
  onTestFinished(() => rmSync(join(project, 'test/lists.test.ts')));
  shell('TEST_LOG=lists.log node_modules/.bin/vitest run --config config/vitest.config.ts lists');
  expect(shell('node config/test/print-log.js lists.log').output).toContain('fault 29');
});

test.each([
  ['node config/test/soak.js --minutes soon', 'Expected a positive number'],
  ['node config/test/soak.js nothing', 'no random test matches nothing'],
  ['TEST_SEED=x npx vitest run --config config/vitest.config.ts', 'TEST_SEED must be a whole number'],
])('%s is refused', (command, message) => {
  const { status, output } = shell(command);
  expect(output).toContain(message);
  expect(status).toBe(1);
});

test('the soak covers each kind of random test, also where only a support file draws', () => {
  const files = randomTests(root);
  const kinds = ['api/ttl', 'process/fuzz/fuzz.long', 'process/failover/chaos.long', 'process/client/history.long'];
  const others = [
    'simulator/random-runs.long-simulated',
    'storage/damage-campaign.long',
    'storage/wal/write-ahead-log.long',
  ];
  for (const name of [...kinds, ...others]) {
    expect(files).toContain(`test/${name}.test.ts`);
  }
  expect(files).toContain('test/release/splits.soak.test.ts');
  expect(files).not.toContain('test/docs.test.ts');
});
