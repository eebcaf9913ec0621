/** The step of `record.js` that writes `types.tar.gz`: the manifest and the declarations of each package, as packed. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export function recordTypes(build, out) {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
  const packs = { flotilla: ['pack', '--ignore-scripts'], 'flotilla-client': ['run', 'pack:client'] };
  for (const [name, words] of Object.entries(packs)) {
    const printed = execFileSync('npm', [...words, '--silent'], { cwd: build, encoding: 'utf8' });
    const tarball = join(build, printed.trim().split('\n').at(-1));
    mkdirSync(join(directory, name));
    const members = ['--strip-components=1', '--wildcards', '*.d.*ts', 'package/package.json'];
    execFileSync('tar', ['-xzf', tarball, '-C', join(directory, name), ...members]);
    rmSync(tarball);
  }
  execFileSync('tar', ['--numeric-owner', '-czf', join(out, 'types.tar.gz'), '-C', directory, ...Object.keys(packs)]);
  rmSync(directory, { recursive: true });
}
