import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import type { Command } from 'commander';
import { expect, it, onTestFinished } from 'vitest';
import { complete } from '../../src/cli/completion.ts';
import { buildProgram } from '../../src/cli/program.ts';
import { program as built } from './program.ts';
import { skipWithout } from '../system.ts';

const program = buildProgram(() => Promise.resolve());
const candidates = (line: string): string[] => complete(program, line.split(' ')).map((one) => one.split('\t')[0]!);

it('offers every command and flag of the command tree', () => {
  const visit = (command: Command, line: string): void => {
    const flags = command.options.flatMap(({ long, hidden }) => (hidden ? [] : long));
    expect(candidates(`${line}--`), line).toEqual([...flags, '--help']);
    for (const subcommand of command.commands) {
      expect(candidates(line)).toContain(subcommand.name());
      visit(subcommand, `${line}${subcommand.name()} `);
    }
  };
  visit(program, '');
});

it.each([
  ['imp', ['import']],
  ['node dr', ['drain']],
  ['rm --if', ['--if-match']],
  ['--server status --json upgrade f', ['finalize']],
  ['import --format ', ['flotilla', 'etcd', 'consul', 'json', 'yaml', 'env', 'directory']],
  ['import --format=et', ['--format=etcd']],
  ['completion z', ['zsh']],
  ['import --dry-run ', ['files']],
  ['import dump.json ', []],
  ['--ca ', ['files']],
  ['get --token-file=', ['files']],
  ['get ', []],
  ['get --server ', []],
  ['get -- --s', []],
  ['scan --prefix --rev', ['--reverse']],
])('completes "%s" with %j', (line, expected) => {
  expect(candidates(line)).toEqual(expected);
});

it('works in bash, and never evaluates the line', async () => {
  skipWithout('bash');
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-completion-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'flotilla'), '#!/bin/sh\nexec "$NODE" "$PROGRAM" "$@"\n', { mode: 0o755 });
  // Calls the function that the script registered, with the variables that Readline sets.
  const script = `eval "$(flotilla completion bash)"
    registered=$(complete -p flotilla | sed 's/.*-F \\([^ ]*\\).*/\\1/')
    for COMP_LINE; do
      COMP_POINT=\${#COMP_LINE}
      $registered
      echo "\${COMPREPLY[*]}"
    done
    ls`;
  const lines = [
    'flotilla upgrade ',
    'flotilla --server db:7001 node dr',
    'flotilla import --format=c',
    'flotilla import ',
    'flotilla put $(touch evaluated) --keep',
  ];
  const env = { PATH: directory + delimiter + process.env['PATH']!, NODE: process.execPath, PROGRAM: built };
  const { stdout } = await promisify(execFile)('bash', ['-c', script, 'bash', ...lines], { env, cwd: directory });
  expect(stdout.split('\n')).toEqual([
    'status finalize help',
    'drain',
    'consul',
    '',
    '--keep-ttl --keep-lease',
    'flotilla',
    '',
  ]);
});
