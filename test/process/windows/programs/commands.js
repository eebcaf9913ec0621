/** `commands.js PORT` uses npm's own shim, and `npm start`. */
import assert from 'node:assert/strict';
import { execFileSync, execSync, spawn } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { open, until } from './support.js';

const [port] = process.argv.slice(2);
const installed = 'node_modules/flotilla';
const npm = [join(dirname(process.execPath), 'node_modules/npm/bin/npm-cli.js'), '--offline', '--no-update-notifier'];
const flotilla = (words) => execSync(`node_modules\\.bin\\flotilla --timeout 60s ${words}`, { encoding: 'utf8' });

execFileSync(process.execPath, [...npm, 'rebuild', '--ignore-scripts', 'flotilla']);
// The shim jumps to a missing label on purpose. Wine's cmd.exe then skips the rest of the line, which runs the program.
const shim = 'node_modules/.bin/flotilla.cmd';
writeFileSync(shim, readFileSync(shim, 'utf8').replace(/^endLocal & goto .*%COMSPEC% & /m, ''));
await (await open('commands')).close();
flotilla('put greeting "hello there" --data commands');
flotilla('backup commands.ndjson.gz --data commands');

// `npm ci` creates the folder, and then runs this script.
mkdirSync(`${installed}/node_modules/.bin`);
execFileSync(process.execPath, ['config/build/prepare.js'], { cwd: installed });
const started = spawn(process.execPath, [...npm, 'start', '--', '--port', port, '--partitions', '3'], {
  cwd: installed,
});
let printed = '';
for (const stream of [started.stdout, started.stderr]) stream.on('data', (chunk) => (printed += chunk));
await until(() => {
  assert.equal(started.exitCode, null, printed);
  return printed.includes('Ctrl-C');
});

const servers = `--server 127.0.0.1:${port},127.0.0.1:${Number(port) + 1}`;
flotilla(`restore commands.ndjson.gz ${servers}`);
execSync(/taskkill \/F \/PID \d+/.exec(printed)[0]);
await until(() => printed.includes('restart it with'));
assert.equal(flotilla(`get greeting ${servers}`).trim(), 'hello there');
assert.equal(flotilla(`lock job ${servers} -- node -p process.env.FLOTILLA_LOCK_NAME`).trim(), 'job');
// Windows ends a process's children with it.
process.exit();
