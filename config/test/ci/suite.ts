/** The long test files of this checkout, their durations, and the core that every CI run includes. */
import { globSync } from 'node:fs';
import { sep } from 'node:path';
import durations from './durations.json' with { type: 'json' };
import type { Suite } from './select.ts';

/** For a file that is newer than `durations.json`. */
const unmeasuredSeconds = 10;

/** Keep it to about eight minutes. */
const coreByTopic: Readonly<Record<string, readonly string[]>> = {
  'fsync and power cuts': [
    'process/storage/fsync.long',
    'process/storage/power-cut.long',
    'storage/power-cut.long',
    'embedded/durability.long',
  ],
  crashes: ['process/failover/crash.long-serial', 'process/client/bank.long-serial'],
  'a chaos run': ['process/failover/chaos.long'],
  conformance: ['process/http/conformance.long'],
  'the kept seeds': ['simulator/kept-seeds.long-simulated'],
  "the seeded bugs' stories": ['seeded/without-bugs.long-simulated'],
  'the oldest and the newest recorded data': ['release/data.long'],
  'the rolling upgrade': ['release/rolling-upgrade.long'],
  "the manual's examples": [
    'process/manual/examples.long',
    'process/manual/tutorial.long',
    'process/manual/deployment.long',
    'process/manual/backup.long',
    'process/manual/internals.long',
  ],
};

export function readSuite(root: string): Suite {
  const measured: Readonly<Record<string, number>> = durations;
  const files = globSync('test/**/*.long{,-*}.test.ts', { cwd: root }).map((file) => file.replaceAll(sep, '/'));
  return {
    seconds: new Map(files.toSorted().map((file) => [file, measured[file] ?? unmeasuredSeconds])),
    core: new Map(
      Object.entries(coreByTopic).flatMap(([topic, names]) => names.map((name) => [`test/${name}.test.ts`, topic])),
    ),
  };
}
