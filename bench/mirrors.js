/**
 * Runs the rows of everyday, release and distance that concern mirrors, and saves them together.
 *
 *   npm run bench -- mirrors [--out FILE]
 *
 * It compares the opening of a mirror with etcd3, and the time until a mirror has a write with the newest release, on
 * loopback and at a distance. It prints the command of each part, which repeats that part alone. It takes about seven
 * minutes, and exits with 1 if a call fails or a goal is missed.
 */
import { compareAtDistance } from './distance.js';
import { rows as everyday } from './everyday.js';
import { Bars, parseFlags, writeReport } from './lib/report.js';
import { compareRows } from './lib/turns.js';
import { compareWithRelease } from './release.js';

/** For 1,000 keys in one partition, relative to etcd3. */
const openingRatioMin = 1;
/** Many short turns, because the goal is a difference of 5%. */
const releaseFlags = '--keys 100 --seconds 0.3 --turns 21';

export async function mirrors(args) {
  const flags = parseFlags(args, {});
  const opening = await runPart('everyday --rows mirror-10,mirror,mirror-all --leaders auto,spread', (own) =>
    compareRows(own, everyday),
  );
  const releases = [
    await runPart(`release --loads mirror,flood --partitions 1 ${releaseFlags}`, compareWithRelease),
    await runPart(`release --loads mirror,flood,mirrors ${releaseFlags}`, compareWithRelease),
  ];
  const distance = await runPart('distance --parts mirrors --samples 3', compareAtDistance);
  const bars = new Bars();
  const { ratio } = opening.medians.find(({ row }) => row === 'mirror').byTarget.auto;
  bars.least('auto, mirror: throughput relative to etcd3', ratio, openingRatioMin);
  const warmUps = [opening, ...releases].flatMap((part) => part.warmUps);
  writeReport(flags, { etcd: opening.etcd, warmUps, opening, releases, distance, bars: bars.results });
  if (![bars, distance.bars, ...releases.map(({ summary }) => summary)].every(({ kept }) => kept)) process.exitCode = 1;
}

function runPart(command, run) {
  console.log(`\nnpm run bench -- ${command}`);
  return run(command.split(' ').slice(1));
}
