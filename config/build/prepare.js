/**
 * npm runs this after `npm ci`, before `npm pack`, and when it installs from a git URL. It brings `dist/` up to date.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { writeNpmignores } from './npmignore.js';

// `npm pack` in a fresh clone installs nothing first, and a global install from a git URL skips the build tools.
if (!existsSync('dist') && !existsSync('node_modules/@typescript/native')) {
  run(process.env.npm_execpath, 'ci', '--include=dev', '--ignore-scripts', '--no-global', '--no-dry-run', '--prefix=.');
}
// The launcher builds when needed, and running it checks that the result starts.
run('src/flotilla.js', '--version');
// The build writes these too, but a change to `exports` in package.json causes no build.
writeNpmignores('dist');
// `npm start` begins with `exec`, so that no shell stands between npm and the program to swallow signals. cmd.exe has no
// such command, and finds this one on the path that npm sets.
if (existsSync('node_modules/.bin')) writeFileSync('node_modules/.bin/exec.cmd', '@%*\r\n');

/** Standard output stays clean, because scripts read the tarball's name from that of `npm pack`. */
function run(...words) {
  const { status } = spawnSync(process.execPath, words, { stdio: ['ignore', 'ignore', 'inherit'] });
  if (status !== 0) process.exit(status ?? 1);
}
