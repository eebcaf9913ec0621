import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';

function npmRun(line: string) {
  const options = { cwd: join(import.meta.dirname, '../..'), shell: true, encoding: 'utf8' } as const;
  return spawnSync(`npm run -s ${line}`, options);
}

// Without the refusal, the flag after the `--` ends each run at once with another message.
test.each([
  ['sim --seed=243 -- --bug none', '--seed'],
  ['sim --cold-reads -- --bug none', '--cold-reads'],
  ['mutants --from 5 -- --only none', '--from'],
])('npm run %s is refused, because npm would drop a flag', (line, flag) => {
  const { status, stderr } = npmRun(line);
  expect([status, stderr]).toEqual([2, expect.stringContaining(`npm took ${flag} for its own`)]);
});
