/** What tests need that some systems lack. Linux has all of it, so no test skips itself there through this module. */
import { spawnSync } from 'node:child_process';
import { sep } from 'node:path';
import { TestRunner } from 'vitest';

const isPosix = (): boolean => process.platform !== 'win32';
const runs = (program: string): boolean => spawnSync(program, ['--version'], { stdio: 'ignore' }).error === undefined;

/** Whether a system other than Linux has it. */
const features = {
  Linux: () => false,
  'POSIX file modes': isPosix,
  'POSIX error codes': isPosix,
  'POSIX signals': isPosix,
  // Windows allows them only to administrators, or in developer mode.
  'symbolic links': isPosix,
  'Unix sockets': isPosix,
  'a POSIX shell': isPosix,
  bash: () => isPosix() && runs('bash'),
  'GNU touch': () => false,
  curl: () => runs('curl'),
  'all of 127.0.0.0/8 on loopback': () => process.platform === 'win32',
};

type Feature = keyof typeof features;

/** For one assertion in a test that is otherwise portable. */
export function systemHas(feature: Feature): boolean {
  return process.platform === 'linux' || features[feature]();
}

/** Skips the running test, with the reason, if this system lacks one of the features. Also works in `beforeEach`. */
export function skipWithout(...needed: readonly Feature[]): void {
  const missing = needed.filter((feature) => !systemHas(feature));
  if (missing.length > 0) TestRunner.getCurrentTest()!.context.skip(`needs ${missing.join(' and ')}`);
}

export function withSlashes(path: string): string {
  return path.replaceAll(sep, '/');
}
