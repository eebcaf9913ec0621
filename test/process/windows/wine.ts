/** Runs programs with Node's Windows build under Wine, in a project that has this package installed. */
import { execFile, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import manifest from '../../../package.json' with { type: 'json' };

const root = fileURLToPath(new URL('../../..', import.meta.url));
/** The path of `node.exe`, with npm beside it. */
const windowsNode = process.env['WINDOWS_NODE'] ?? '';
/** As in the path of a user's profile. */
const projectName = 'Zoë app';

export const hasWine = windowsNode !== '' && spawnSync('wine', ['--version']).status === 0;

interface Result {
  readonly code: number;
  readonly output: string;
}

export interface Wine {
  /** Runs `programs/NAME.js`, and resolves with its exit code and output. */
  run(name: string, ...words: string[]): Promise<Result>;
  stop(): void;
}

export async function startWine(): Promise<Wine> {
  requirePreloader();
  const prefix = mkdtempSync(join(tmpdir(), 'flotilla-wine-'));
  const env = {
    ...{ PATH: process.env['PATH'], HOME: prefix, LC_ALL: 'C.UTF-8' },
    ...{ WINEPREFIX: prefix, WINEDEBUG: '-all', WINEPATH: `Z:${dirname(windowsNode)}` },
    // Otherwise Wine offers to download Mono and Gecko, and adds entries to the desktop's menu.
    WINEDLLOVERRIDES: 'mscoree,mshtml,winemenubuilder.exe=',
  };
  // Wine's services inherit the standard streams and outlive the program, so these must not be pipes.
  const wine = (words: string[], cwd: string) =>
    promisify(execFile)('sh', ['-c', 'exec wine "$@" </dev/null >/dev/null 2>&1', 'sh', ...words], { env, cwd });
  await wine(['winecfg', '-v', 'win10'], prefix);
  const project = join(prefix, 'drive_c', projectName);
  install(project);
  return {
    async run(name, ...words) {
      await wine([windowsNode, 'parent.js', `${name}.json`, `${name}.js`, ...words], project);
      return JSON.parse(readFileSync(join(project, `${name}.json`), 'utf8')) as Result;
    },
    stop() {
      // The variables select the server of this prefix, which ends the prefix's processes.
      for (const flag of ['--kill', '--wait']) spawnSync('wineserver', [flag], { env });
      rmSync(prefix, { recursive: true, force: true });
    },
  };
}

/**
 * Windows keeps a page at 0x7ffe0000, which Wine's preloader reserves. Debian packages the preloader separately.
 * Without it, Linux puts the heap of one process in several thousand there, and that spawn fails with `UNKNOWN`.
 */
function requirePreloader(): void {
  const debianLoader = '/usr/lib/wine/wine64';
  if (existsSync(debianLoader) && !existsSync(`${debianLoader}-preloader`)) {
    throw new Error('Wine has no preloader, so processes would fail to start at random. Install wine64-preloader.');
  }
}

function install(project: string): void {
  cpSync(new URL('programs', import.meta.url), project, { recursive: true });
  const installed = join(project, 'node_modules/flotilla');
  for (const path of ['package.json', 'dist', 'src/command.js', 'src/flotilla.js', 'config/build']) {
    cpSync(join(root, path), join(installed, path), { recursive: true });
  }
  for (const name of Object.keys(manifest.dependencies).filter((one) => one !== '@node-rs/crc32')) {
    mkdirSync(dirname(join(installed, 'node_modules', name)), { recursive: true });
    symlinkSync(join(root, 'node_modules', name), join(installed, 'node_modules', name));
  }
  cpSync(join(project, 'crc32.cjs'), join(installed, 'node_modules/@node-rs/crc32/index.js'));
  // To Wine, a link is an ordinary folder. The linked packages find their own dependencies through this one.
  symlinkSync(join(root, 'node_modules'), join(project, '../node_modules'));
}
