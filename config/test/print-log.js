/** `print-log.js LOG`: prints the failures, the skips, the slowest files and the totals of the runs that `log-reporter.ts` logged. */
import { readFileSync } from 'node:fs';

/** CI keeps only the end of its output, so one broken file must not displace the others. */
const failuresPerFileMax = 3;
const failureCharactersMax = 1000;

const lines = readFileSync(process.argv[2], 'utf8').split('\n').filter(Boolean);
const entries = lines.map((line) => ({ durationMs: 0, passed: 0, skipped: 0, ...JSON.parse(line) }));
// The entry for the end of a file replaces that for its start.
const files = [...new Map(entries.map((entry) => [entry.name, entry])).values()];
const isSimulated = ({ name }) => name.includes('.long-simulated.');

for (const { name, failures } of files) {
  for (const failure of failures.slice(0, failuresPerFileMax)) {
    console.log(`\nFAILED ${name}\n${failure.slice(0, failureCharactersMax)}`);
  }
  if (failures.length > failuresPerFileMax) console.log(`\n${failures.length - failuresPerFileMax} more in that file`);
}
for (const { name, skipped } of files) if (skipped > 0) console.log(`\nSKIPPED ${skipped} in ${name}`);
printSlowest('The slowest simulated files, which also wait for spare CPU time:', files.filter(isSimulated), 3);
printSlowest(
  'The ten slowest files:',
  files.filter((file) => !isSimulated(file)),
  10,
);

const total = (field) => files.reduce((sum, file) => sum + file[field], 0);
const failed = files.flatMap(({ failures }) => failures).length;
console.log(`\n${total('passed')} passed, ${failed} failed, ${total('skipped')} skipped`);

/**
 * @param {string} heading
 * @param {{ name: string, durationMs: number }[]} candidates
 * @param {number} count
 */
function printSlowest(heading, candidates, count) {
  const slowest = candidates
    .filter(({ durationMs }) => durationMs > 0)
    .toSorted((one, other) => other.durationMs - one.durationMs)
    .slice(0, count);
  if (slowest.length > 0) console.log(`\n${heading}`);
  for (const { name, durationMs } of slowest) console.log(`${(durationMs / 1000).toFixed(0).padStart(6)} s  ${name}`);
}
