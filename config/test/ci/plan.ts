/**
 * `node config/test/ci/plan.ts [--all] [--since COMMIT] [--out DIRECTORY]` prints the long tests that `.ci/run` runs at this
 * commit, and why. With `--out`, it writes their paths to `files` there, and the programs that they need to `tools`.
 * It runs before `npm ci`, so it imports no package.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { neededTools } from './needs.ts';
import { select, type Change } from './select.ts';
import { readSuite } from './suite.ts';

/** A fresh clone does not say which commits are new. Without `--since`, those this close to the last one count. */
const recentSeconds = 4 * 3600;

const root = join(import.meta.dirname, '../../..');
const flags = readFlags();
const suite = readSuite(root);
const change = flags.all ? undefined : readChange(flags.since);
const chosen = change ? select(suite, change) : new Map(suite.seconds.keys().map((file) => [file, '--all']));
const files = [...chosen.keys()];
const tools = neededTools(root, files);

const secondsOf = (file: string): number => suite.seconds.get(file) ?? 0;
for (const [file, reason] of chosen) console.log(`${secondsOf(file).toFixed(0).padStart(4)} s  ${file}  (${reason})`);
const minutes = Math.round(files.reduce((sum, file) => sum + secondsOf(file), 0) / 60);
console.log(`${files.length} of ${suite.seconds.size} long test files, for about ${minutes} minutes`);
const omitted = change?.paths.filter((path) => suite.seconds.has(path) && !chosen.has(path)) ?? [];
if (omitted.length > 0) console.log(`${omitted.length} changed ones exceed the budget. To include them, pass --all.`);
console.log(`They need: ${tools.join(', ') || 'no further programs'}`);

if (flags.out !== undefined) {
  for (const [name, lines] of Object.entries({ files, tools })) {
    writeFileSync(join(flags.out, name), lines.map((line) => `${line}\n`).join(''));
  }
}

function readFlags(): { readonly all?: boolean; readonly since?: string; readonly out?: string } {
  try {
    return parseArgs({ options: { all: { type: 'boolean' }, since: { type: 'string' }, out: { type: 'string' } } })
      .values;
  } catch (error) {
    return fail(`${(error as Error).message}\nThe options are --all and --since COMMIT.`);
  }
}

/** Uncommitted files count as changed. */
function readChange(since: string | undefined): Change {
  const commits =
    since === undefined ? `--max-age=${Number(git('log', '-1', '--format=%ct')) - recentSeconds}` : `^${since}`;
  const listings = [
    git('log', '--name-only', '--no-renames', '--format=', commits, 'HEAD', '--'),
    git('diff', '--name-only', '--no-renames', 'HEAD', '--'),
    git('ls-files', '--others', '--exclude-standard'),
  ];
  return {
    paths: [...new Set(listings.flatMap((listing) => listing.split('\n')))],
    turn: Number(git('rev-list', '--count', 'HEAD', '--')),
  };
}

function git(...words: readonly string[]): string {
  try {
    return execFileSync('git', words, { cwd: root, encoding: 'utf8', maxBuffer: Infinity });
  } catch {
    return fail(`"git ${words.join(' ')}" failed, so the changed files are unknown. To run every test, pass --all.`);
  }
}

function fail(message: string): never {
  console.error(message);
  process.exit(2);
}
