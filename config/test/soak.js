/** `npm run test:soak`: runs the random tests on fresh seeds until the time is over or one fails. */
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { InvalidArgumentError, program } from 'commander';
import { randomTests } from './random-tests.js';

const root = fileURLToPath(new URL('../..', import.meta.url));
const vitestWords = ['run', '--config', 'config/vitest.config.ts'];
/** A round is never interrupted, because its tests must stop their processes. Small rounds keep the overrun short. */
const filesPerRound = 16;
const seedsMax = 1_000_000_000;

program
  .name('npm run test:soak --')
  .description('run the random tests on fresh seeds')
  .argument('[paths...]', 'run only the files whose path contains one of these')
  .option('--minutes <minutes>', 'start no further round after this long', parseMinutes, 20)
  .action(soak)
  .parse();

/**
 * @param {string[]} paths
 * @param {{ minutes: number }} options
 */
function soak(paths, { minutes }) {
  const files = randomTests(root).filter((file) => paths.length === 0 || paths.some((path) => file.includes(path)));
  if (files.length === 0) program.error(`error: no random test matches ${paths.join(' or ')}`);
  const endsAt = performance.now() + minutes * 60_000;
  let runs = 0;
  for (const round of rounds(files)) {
    runRound(round);
    runs += round.length;
    if (performance.now() >= endsAt) break;
  }
  console.log(`\nNo failure. Files covered: ${Math.min(runs, files.length)} of ${files.length}. File runs: ${runs}.`);
}

/**
 * Every file runs once before any runs again, in random order, so that short soaks do not all cover the same files.
 *
 * @param {string[]} files
 * @returns {Generator<string[]>}
 */
function* rounds(files) {
  for (;;) {
    const shuffled = [];
    for (const file of files) shuffled.splice(randomInt(shuffled.length + 1), 0, file);
    while (shuffled.length > 0) yield shuffled.splice(0, filesPerRound);
  }
}

/**
 * Ends the process if a test fails. The reporter names each failed file, but a crash may belong to none.
 *
 * @param {string[]} files
 */
function runRound(files) {
  const seed = randomInt(seedsMax);
  const words = [...vitestWords, ...files];
  console.log(`\nRound: TEST_SEED=${seed} npx vitest ${words.join(' ')}`);
  const env = { ...process.env, TEST_SEED: String(seed) };
  const options = { cwd: root, env, stdio: 'inherit' };
  const { status } = spawnSync(process.execPath, ['node_modules/vitest/vitest.mjs', ...words], options);
  if (status !== 0) program.error(`\nThe round with seed ${seed} failed. The commands above repeat it.`);
}

/**
 * @param {string} text
 * @returns {number}
 */
function parseMinutes(text) {
  if (Number(text) > 0) return Number(text);
  throw new InvalidArgumentError('Expected a positive number.');
}
