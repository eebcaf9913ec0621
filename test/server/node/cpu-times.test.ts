/** The usable and idle cores that a node derives from /proc and /sys, here with files that the test writes. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { coresBetween } from '../../../src/cluster/admin/idle-cores.ts';
import { cpuTimes } from '../../../src/server/node/cpu-times.ts';

type Files = Record<string, string>;

function read(files: Files) {
  const root = mkdtempSync(join(tmpdir(), 'flotilla-cpu-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  return cpuTimes(root);
}

/** Twelve cores after this many seconds. Cores 0 and 1 are busy, core 2 waits for the disk, and the others are idle. */
function machine(seconds: number, allowed = '0-11'): Files {
  const ticks = 100 * seconds;
  const times = (core: number) =>
    core < 2 ? `${ticks} 0 0 0 0` : core === 2 ? `0 0 0 0 ${ticks}` : `0 0 0 ${ticks} 0`;
  const lines = Array.from({ length: 12 }, (_, core) => `cpu${core} ${times(core)} 0 0 0 0 0\n`);
  return {
    'proc/stat': `cpu  ${2 * ticks} 0 0 ${9 * ticks} ${ticks} 0 0 0 0 0\n${lines.join('')}intr 1 2 3 4 5\n`,
    'proc/self/status': `Cpus_allowed:\tfff\nCpus_allowed_list:\t${allowed}\n`,
  };
}

const v2 = (group: string, max: string, usedSeconds: number): Files => ({
  'proc/self/cgroup': '0::/pod/node\n',
  [`sys/fs/cgroup/${group}/cpu.max`]: `${max} 100000\n`,
  [`sys/fs/cgroup/${group}/cpu.stat`]: `usage_usec ${usedSeconds * 1e6}\nuser_usec 1\n`,
});
const v1 = (quota: number, usedSeconds?: number): Files => ({
  'proc/self/cgroup': '3:cpuset:/other\n2:cpu,cpuacct:/docker/x\n0::/\n',
  'sys/fs/cgroup/cpu/cpu.cfs_quota_us': `${quota}\n`,
  'sys/fs/cgroup/cpu/cpu.cfs_period_us': '100000\n',
  ...(usedSeconds !== undefined && { 'sys/fs/cgroup/cpu/cpuacct.usage': `${usedSeconds * 1e9}\n` }),
});

test.each<[string, (seconds: number) => Files, [cores: number, idleCores: number] | undefined]>([
  ['no limit', () => ({}), [12, 10]],
  ['an affinity mask', (s) => machine(s, '0-2,10'), [4, 2]],
  ['a mask with cores that are offline', (s) => machine(s, '0-255'), [12, 10]],
  ['a cgroup without a quota', (s) => v2('pod/node', 'max', s), [12, 10]],
  ['a quota', (s) => v2('pod/node', '250000', s), [2.5, 1.5]],
  ['a quota on busy cores', (s) => ({ ...machine(s, '0-1'), ...v2('pod/node', '800000', s) }), [2, 0]],
  ['a quota that is exceeded', (s) => v2('pod/node', '100000', 1.2 * s), [1, 0]],
  [
    "a parent's quota that others use",
    (s) => ({ ...v2('pod/node', '400000', s), ...v2('pod', '600000', 5 * s) }),
    [4, 1],
  ],
  ['cgroup v1 without a quota', (s) => v1(-1, s), [12, 10]],
  ['a quota of cgroup v1', (s) => v1(400_000, s), [4, 3]],
  ['a quota whose use is unknown', () => v1(400_000), undefined],
  ['a mask that changes', (s) => machine(s, `0-${s / 5}`), undefined],
  ['a quota that appears', (s) => (s > 10 ? v1(400_000, s) : {}), undefined],
])('usable and idle cores with %s', (_, files, expected) => {
  const [before, after] = [10, 15].map((seconds) => read({ ...machine(seconds), ...files(seconds) })!);
  expect(coresBetween(before!, after!, 5000)).toEqual(expected && { cores: expected[0], idleCores: expected[1] });
});

test('a system without /proc reports nothing', () => {
  expect(read({})).toBeUndefined();
});
