/** What `flotilla init --cores` suggests. Each suggested command is split by a shell, and then run. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { advisedNodesPerHost } from '../../src/topology/node-sizing.ts';
import { skipWithout } from '../system.ts';
import { runInProcess } from './in-process.ts';

let cwd: string;
beforeEach(() => void (cwd = mkdtempSync(join(tmpdir(), 'flotilla-init-'))));
afterEach(() => rmSync(cwd, { recursive: true }));

async function init(flags: string): Promise<string> {
  skipWithout('a POSIX shell');
  const words = execFileSync('sh', ['-c', `printf '%s\\n' ${flags}`], { encoding: 'utf8' });
  const { code, stdout, stderr } = await runInProcess(['init', ...words.trimEnd().split('\n')], { cwd });
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  return stdout;
}

const suggestedFlags = (stdout: string) => /^ {2}\S.* init (.*)$/m.exec(stdout)?.[1];
const three = '--nodes a=h1,b=h2,c=h3';

test('--cores only appends to the output, and changes no setting', async () => {
  const config = () => readFileSync(join(cwd, 'c/a/config.json'), 'utf8').replace(/Hash": .*/g, '');
  const plain = { stdout: await init(`${three} --out c`), config: config() };
  rmSync(join(cwd, 'c'), { recursive: true });
  const stdout = await init(`${three} --out c --cores 4`);
  expect(config()).toBe(plain.config);
  const undated = (text: string) => text.replace(/expire on \S+/, '');
  expect(undated(stdout).startsWith(undated(plain.stdout))).toBe(true);
  expect(plain.stdout).not.toContain('A server with');
  expect(stdout).toMatch(/4 cores suits 2 nodes, and this cluster has 1\.\n.*one node leads every partition/);
  expect(stdout).toContain('It has 24 partitions instead of auto, with their leaders spread.');
});

test.each([
  [`${three} --cores 5 --out c/`, `${three} --nodes-per-host 2 --partitions 24 --out c-x2`],
  [`${three} --cores 4 --out .`, `${three} --nodes-per-host 2 --partitions 24 --out cluster-x2`],
  [`${three} --cores 4 --partitions auto --out c`, `${three} --nodes-per-host 2 --partitions 24 --out c-x2`],
  [`${three} --cores 4 --partitions 12 --out c`, `${three} --nodes-per-host 2 --partitions 24 --out c-x2`],
  [`${three} --cores 4 --partitions 50 --out c`, `${three} --nodes-per-host 2 --partitions 50 --out c-x2`],
  [`${three} --cores 2 --nodes-per-host 2 --out c`, `${three} --nodes-per-host 1 --out c-x1`],
  // By default, eight nodes would keep three copies on the one host.
  [
    '--nodes a=h --cores 96 --out c',
    '--nodes a=h --nodes-per-host 8 --partitions 32 --replication-factor 1 --out c-x8',
  ],
  [
    '--nodes a=h,b=h --cores 8 --out c',
    '--nodes a=h,b=h --nodes-per-host 2 --partitions 16 --replication-factor 1 --out c-x2',
  ],
  [
    "--nodes 'a=[fd00::1]@eu 1' --cores 4 --cluster-name shop --leader-zones 'eu 1' --alt-names x --alt-names y --days 9 --out 'my c'",
    "--nodes 'a=[fd00::1]@eu 1' --nodes-per-host 2 --partitions 8 --cluster-name shop --leader-zones 'eu 1' --alt-names x,y --days 9 --out 'my c-x2'",
  ],
])('init %s suggests a command that works', async (flags, expected) => {
  expect(suggestedFlags(await init(flags))).toBe(expected);
  await init(expected);
});

test.each([
  [`${three} --cores 4 --partitions 12`, 'It has 24 partitions instead of 12, with their leaders spread.'],
  ['--nodes a=h1@x,b=h2@y,c=h3@z --cores 4 --leader-zones x', 'with their leaders spread within --leader-zones.'],
  [`${three} --cores 2 --nodes-per-host 8 --replication-factor 5`, 'Its 5 copies need more nodes than that.'],
])('init %s explains its suggestion', async (flags, expected) => {
  expect(await init(`${flags} --out c`)).toContain(expected);
});

test('the suggested directory does not exist yet', async () => {
  mkdirSync(join(cwd, 'c-x2'));
  expect(suggestedFlags(await init('--nodes a=h --cores 4 --out c'))).toMatch(/--out c-x2-2$/);
});

test.each([
  [`${three} --cores 1`, /1 core suits 1 node, as in this cluster\.\n$/],
  [`${three} --cores 3`, /3 cores suits 1 node, as in this cluster\.\n$/],
  ['--nodes a=h --nodes-per-host 9 --cores 64', /suits 9 nodes, as in this cluster\.\n$/],
  // Fewer nodes could not hold three copies.
  ['--nodes a=h --nodes-per-host 3 --cores 2', /suits 1 node, and this cluster has 3\.\n$/],
  ['--nodes a=h,b=h,c=h --cores 2', /suits 1 node, and this cluster has 3\.\n$/],
  ['--nodes a=h:7001:7002 --cores 4', /--nodes-per-host 2, first change --nodes: a-2 cannot use h:7002/],
])('init %s suggests no command', async (flags, expected) => {
  const stdout = await init(`${flags} --out c`);
  expect(stdout).toMatch(expected);
  expect(suggestedFlags(stdout)).toBeUndefined();
});

test('the sizing page gives the same rule', () => {
  const page = readFileSync(new URL('../../docs/operations/sizing.md', import.meta.url), 'utf8');
  const row = (title: string) => new RegExp(`^\\| ${title} \\|(.*)`, 'm').exec(page)![1]!.match(/\d+/g)!.map(Number);
  expect(row('Nodes per server')).toEqual(row('Cores per server').map(advisedNodesPerHost));
});
