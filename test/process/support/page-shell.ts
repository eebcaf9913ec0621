/**
 * Runs the `sh` blocks of a page of the manual as they are written, so that a procedure and its test cannot drift apart.
 * `manual-terminal.ts` runs the `console` blocks, which also show their output.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeFlags } from '../../../src/testing/node-process.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { program, type Finished } from '../../cli/program.ts';
import { readManual, type PagePart } from './manual-text.ts';

interface Block {
  /** The nearest heading above the block. */
  readonly heading: string;
  readonly text: string;
}

/** The shell blocks of one page. End the test file with `expect(page.unused()).toEqual([])`. */
export class ManualPage {
  readonly markdown: string;
  readonly #blocks: Block[] = [];
  readonly #used = new Set<Block>();

  constructor(path: string, part?: PagePart) {
    this.markdown = readManual(path, part);
    let heading = '';
    for (const [, title, indent, language, text] of this.markdown.matchAll(
      /^#+ ([^\n]*)|^( *)```(\w*)\n(.*?)^ *```/gms,
    )) {
      if (title !== undefined) heading = title;
      else if (/^(sh|bash|shell|)$/.test(language!)) {
        this.#blocks.push({ heading, text: text!.replaceAll(new RegExp(`^${indent!}`, 'gm'), '') });
      }
    }
  }

  /** The block at `index` under `heading`, which counts as used from now on. */
  block(heading: string, index = 0): string {
    const block = this.#blocks.filter((one) => one.heading === heading)[index];
    if (block === undefined) throw new Error(`the page has no shell block ${index} under "${heading}"`);
    this.#used.add(block);
    return block.text;
  }

  /** The heading and first line of each block that no test has asked for. */
  unused(): string[] {
    return this.#blocks
      .filter((block) => !this.#used.has(block))
      .map(({ heading, text }) => `${heading}: ${text.split('\n')[0]!}`);
  }
}

export interface Background {
  readonly child: ChildProcess;
  readonly finished: Promise<Finished>;
  /** Standard output and standard error so far. */
  output(): string;
}

const compileCache = process.env['NODE_COMPILE_CACHE'];

/**
 * The `flotilla` command, with the launcher's flags and the compile cache of the tests. It bypasses the launcher, which
 * might rebuild dist/ under other tests.
 */
export const flotillaScript = [
  ...(compileCache === undefined ? [] : [`export NODE_COMPILE_CACHE=${quote(compileCache)}`]),
  `exec ${[process.execPath, ...nodeFlags, program].map(quote).join(' ')} "$@"`,
].join('\n');

/** An address of the manual that was not replaced. A test must not contact it. */
const exampleAddress = /\b10\.0\.0\.\d+|[\w-]+\.example\.com|:7[01]0\d\b/;

/** An operator's shell in an empty directory, with `flotilla` on its path. Exported variables last between scripts. */
export class PageShell {
  readonly directory: string;
  readonly #root = mkdtempSync(join(tmpdir(), 'flotilla-page-'));
  readonly #replacements: [string | RegExp, string][] = [];
  readonly #started: Background[] = [];

  static async open(variables: Readonly<Record<string, string>> = {}): Promise<PageShell> {
    // Without a server, commands would contact the default port, which may belong to another cluster.
    return new PageShell({ FLOTILLA_SERVER: `127.0.0.1:${(await freePorts(1))[0]!}`, ...variables });
  }

  private constructor(variables: Readonly<Record<string, string>>) {
    this.directory = join(this.#root, 'home');
    for (const name of ['home', 'bin']) mkdirSync(join(this.#root, name));
    const exports = Object.entries(variables).map(([name, value]) => `export ${name}=${quote(value)}\n`);
    writeFileSync(join(this.#root, 'variables'), exports.join(''));
    this.define('flotilla', flotillaScript);
    for (const name of ['ssh', 'scp', 'sudo', 'systemctl', 'kubectl', 'docker']) {
      this.define(name, `echo 'the test must define a stand-in for ${name}' >&2; exit 127`);
    }
  }

  /** Puts a shell script on the path under this name. */
  define(name: string, script: string): void {
    writeFileSync(join(this.#root, 'bin', name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }

  /** Replaces an example host, port or id in all later scripts. Replacements apply in order. A pattern needs `g`. */
  replace(example: string | RegExp, real: string): void {
    this.#replacements.push([example, real]);
  }

  /** Runs a script with `sh -e`, and returns its standard output. Throws if a command fails. */
  async run(script: string, cwd = '.'): Promise<string> {
    const { code, stdout, stderr } = await this.attempt(script, cwd);
    if (code !== 0) throw new Error(`exit code ${code} from:\n${script}\n${stdout}${stderr}`);
    return stdout;
  }

  /** Like `run`, for a script that may fail. */
  attempt(script: string, cwd = '.'): Promise<Finished> {
    return this.#spawn(`${script}\nexport -p >${quote(join(this.#root, 'variables'))}`, cwd).finished;
  }

  /** Starts one command that keeps running, such as `flotilla start`. It gets none of the exported variables. */
  start(command: string, cwd = '.'): Background {
    return this.#spawn(`exec env -i PATH="$PATH" ${command}`, cwd);
  }

  /** Kills whatever still runs, and deletes the directory. */
  async close(): Promise<void> {
    for (const { child } of this.#started) {
      if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, 'SIGKILL');
    }
    await Promise.all(this.#started.map(({ finished }) => finished));
    rmSync(this.#root, { recursive: true, force: true });
  }

  #spawn(documented: string, cwd: string): Background {
    const script = this.#replacements.reduce((text, [example, real]) => text.replaceAll(example, real), documented);
    const [example] = exampleAddress.exec(script) ?? [];
    if (example !== undefined) throw new Error(`replace ${example} with a loopback address or a free port:\n${script}`);
    const child = spawn('sh', ['-ec', `. ${quote(join(this.#root, 'variables'))}\n${script}`], {
      cwd: join(this.directory, cwd),
      env: { PATH: `${join(this.#root, 'bin')}:${process.env['PATH']}` },
      stdio: ['ignore', 'pipe', 'pipe'],
      // In a process group of its own, so that `close` also ends the script's commands.
      detached: true,
    });
    const printed = { stdout: '', stderr: '' };
    for (const name of ['stdout', 'stderr'] as const) {
      child[name].setEncoding('utf8').on('data', (text: string) => (printed[name] += text));
    }
    const finished = once(child, 'close').then(() => ({ code: child.exitCode, ...printed }));
    const started = { child, finished, output: () => printed.stdout + printed.stderr };
    this.#started.push(started);
    return started;
  }
}

function quote(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}
