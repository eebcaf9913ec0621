/** `put KEY -` stores an input of its own, and never the remaining rows of a loop. Shells differ in who holds the input. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Shell } from './shell.ts';

const shell = new Shell();
const stored = async (key: string) => (await shell.store.get(key))?.value.toString();

beforeAll(() => {
  const directory = join(shell.directory, 'node_modules', '.bin');
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'flotilla'), '#!/bin/sh\nexec "$NODE" "$PROGRAM" --timeout 30s "$@"\n', {
    mode: 0o755,
  });
  writeFileSync(join(shell.directory, 'package.json'), '{}');
  writeFileSync(join(shell.directory, 'city'), 'Oslo\n');
  writeFileSync(join(shell.directory, 'rows'), 'k1 -\nk2 b\n');
  shell.environment['PATH'] = `${directory}:${shell.environment['PATH']}`;
});
beforeEach(() => shell.store.deletePrefix('k'));

describe.runIf(process.platform === 'linux').each(['bash', 'dash'])('in %s', (name) => {
  function run(script: string, caller = '') {
    writeFileSync(join(shell.directory, 'script'), `${script}\nexit $?\n`);
    return shell.run(`${caller} ${name} script`);
  }

  const loop = 'while read k v; do flotilla put "$k" "$v" >/dev/null; echo $?; done';

  it.each([
    ['a pipe', `cat rows | ${loop}`, ''],
    ['a here-document', `${loop} <<END\nk1 -\nk2 b\nEND`, ''],
    ['a file', `${loop} <rows`, ''],
    ['the pipe of its script', loop, 'cat rows |'],
    ['a pipe that another program passes on', loop, 'cat rows | timeout 600'],
  ])('a loop over %s keeps its rows', async (_, script, caller) => {
    const { stdout, stderr } = await run(script, caller);
    expect([stdout, stderr]).toEqual(['2\n0\n', expect.stringMatching(/--literal.*--stdin/)]);
    expect([await stored('k1'), await stored('k2')]).toEqual([undefined, 'b']);
  });

  it('the last row of a loop stores no empty value, also through npx', async () => {
    expect((await run(`echo k1 - | ${loop.replace('flotilla', 'npx --offline flotilla')}`)).stdout).toBe('2\n');
    expect(await stored('k1')).toBeUndefined();
  });

  it.each([
    'echo Oslo | flotilla put k -',
    'flotilla put k - <city',
    'cd /\nflotilla put k - <<END\nOslo\nEND',
    'echo Oslo | npx --offline flotilla put k -',
    'npx --offline flotilla put k - <<END\nOslo\nEND',
    'echo k | while read k; do flotilla put "$k" - <city; done',
    'echo k | while read k; do echo Oslo | flotilla put "$k" -; done',
    'printf "k\\nOslo\\n" | while read k; do flotilla put "$k" --stdin; done',
    String.raw`"$NODE" -e 'child_process.execSync("flotilla put k -", { input: "Oslo\n" })'`,
  ])('%j stores its input', async (script) => {
    expect(await run(script)).toMatchObject({ code: 0 });
    expect(await stored('k')).toBe('Oslo\n');
  });

  it('what is typed at a terminal is stored', async () => {
    writeFileSync(join(shell.directory, 'typed'), 'read k; flotilla put "$k" -; exit $?');
    await shell.run(String.raw`printf 'k\nOslo\n\004' | script -qc '${name} typed' /dev/null`);
    expect(await stored('k')).toBe('Oslo\n');
  });
});
