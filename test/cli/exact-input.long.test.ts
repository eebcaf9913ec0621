/** A command stores what was typed, or says that it does not. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { queue } from '../../src/libraries/queue/queue.ts';
import { runInProcess } from './in-process.ts';
import type { Finished } from './program.ts';
import { Shell } from './shell.ts';

const shell = new Shell();
const latin1 = String.raw`"$(printf 'caf\351')"`;
const stored = async (key: string) => (await shell.store.get(key))?.value.toString();

/** For arguments that need no shell. */
const flotilla = (line: string) =>
  runInProcess(line.split(' '), { environment: { FLOTILLA_SERVER: shell.environment['FLOTILLA_SERVER']! } });

async function expectRefusal(command: () => Promise<Finished>, message: string): Promise<void> {
  const before = await shell.store.count();
  const { code, stderr } = await command();
  expect([code, stderr]).toEqual([2, expect.stringContaining(message)]);
  expect(await shell.store.count()).toBe(before);
}

describe.runIf(process.platform === 'linux')('bytes that are not UTF-8', () => {
  it.each([
    `flotilla put k ${latin1}`,
    `flotilla put ${latin1} v`,
    `flotilla del --prefix=${latin1}`,
    `flotilla lock l -- echo ${latin1}`,
    `flotilla config --data ${latin1}`,
    `export FLOTILLA_DATA_DIR=${latin1}; flotilla config`,
    `printf '"%s"' ${latin1} | flotilla queue add q -`,
    `printf '{"then":[{"op":"put","key":"t","value":"%s"}]}' ${latin1} | flotilla txn`,
    `printf '{"key":"i","value":"%s"}' ${latin1} | flotilla import -`,
  ])('are refused: %s', (script) => expectRefusal(() => shell.run(script), 'UTF-8'));

  it('are stored from standard input', async () => {
    await shell.run(`printf %s ${latin1} | flotilla put bytes -`);
    expect((await shell.store.get('bytes'))?.value).toEqual(Buffer.from('café', 'latin1'));
  });

  it('get a warning in a variable that lock passes on', async () => {
    const { code, stderr } = await shell.run(`export OTHER=${latin1}; flotilla lock l -- true`);
    expect([code, stderr]).toEqual([0, expect.stringContaining('warning: the variable OTHER contains U+FFFD')]);
  });
});

it('refuses a key with U+FFFD, and stores it from the base64 form that it names', async () => {
  await expectRefusal(() => shell.run('flotilla put \ufffd v'), 'keyBase64');
  await shell.run(`echo '{"then":[{"op":"put","keyBase64":"77+9","value":"v"}]}' | flotilla txn`);
  expect(await stored('\ufffd')).toBe('v');
});

it('runs within a watch whose event has such a key', async () => {
  const script = 'export FLOTILLA_EVENT_KEY=\ufffd; flotilla put seen yes';
  expect(await shell.run(script)).toMatchObject({ code: 0, stderr: '' });
});

it('stores no empty value for a directory on standard input', () =>
  expectRefusal(() => shell.run('flotilla put dir - <.'), 'directory'));

it("reads a job's data in UTF-16", async () => {
  writeFileSync(join(shell.directory, 'job'), '\ufeff"café"', 'utf16le');
  await shell.run('flotilla queue add wide - --id a <job');
  expect((await queue(shell.store, 'wide').get('a'))?.data).toBe('café');
});

it.each(['1234567890123456789', '9007199254740993', '12345678901234567.89', '1e400', '1e-400'])(
  "refuses the number %s in a job's data, which would be rounded",
  (number) => expectRefusal(() => flotilla(`queue add numbers {"id":[1,${number}]}`), `${number} as a string`),
);

it("keeps the numbers in a job's data that JavaScript can hold", async () => {
  const exact = String.raw`[1.10,1e3,0.0,-0.00000012,0.10000000000000001,"\"9007199254740995"]`;
  expect(await flotilla(`queue add numbers ${exact} --id exact`)).toEqual({ code: 0, stdout: 'exact\n', stderr: '' });
  expect((await queue(shell.store, 'numbers').get('exact'))?.data).toEqual(JSON.parse(exact));
});

it.each(['-Xmx1g', '-verbose:gc', '-v', '--color=never'])('says how to pass the value %s', async (value) => {
  await expectRefusal(() => flotilla(`put flags ${value}`), 'put -- before it');
  await flotilla(`put flags -- ${value}`);
  expect(await stored('flags')).toBe(value);
});

it.each(['lock l df -h', 'lock l pg_dump -h db', 'lock l df --help', 'lock l node --version'])(
  'does not report success for %s, which runs nothing',
  (words) => expectRefusal(() => flotilla(words), 'put -- before'),
);

it.each(['lock -h', 'lock l --ttl 5s --help', 'help lock'])('prints the help for %s', async (words) => {
  const { code, stdout } = await flotilla(words);
  expect([code, stdout]).toEqual([0, expect.stringContaining('Usage: flotilla lock')]);
});

it.each(['-v', 'start -v', 'queue list --version'])('prints the version for %s', async (words) => {
  expect((await flotilla(words)).stdout).toMatch(/^\d+\.\d+\.\d+/);
});

it('says that the name of a command is empty', async () => {
  expect((await shell.run('flotilla lock l -- ""')).stderr).toBe('flotilla: cannot run "": the command is empty.\n');
});
