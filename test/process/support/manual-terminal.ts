/**
 * Runs the manual's examples against a real cluster on free ports.
 *
 * In a `console` block, `$ ` starts a command, lines indented by four spaces continue it, and the rest is its stdout.
 * `…` matches any text within a line or, on a line of its own, any lines. A final `^C` interrupts the command.
 * The `js` blocks of a page form one program, and its `text` blocks are the output.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, vi } from 'vitest';
import { freePorts } from '../../../src/testing/ports.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';
import { flotillaScript } from './page-shell.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const patience = { timeout: 120_000 };
/** Reads of state that can lag behind an acknowledged write. */
const eventuallyConsistent = /consistency=stale|\/readyz|flotilla status/;

export class ManualTerminal {
  readonly #cluster: TestCluster | undefined;
  readonly #directory: string;
  /** From documented to real port. */
  readonly #ports: Map<string, string>;
  readonly #stops: (() => Promise<unknown>)[] = [];

  static async open(): Promise<ManualTerminal> {
    const directory = ManualTerminal.#makeDirectory();
    return new ManualTerminal(directory, await startCluster({ dataRoot: join(directory, 'data') }));
  }

  /** For a page whose examples start their own nodes. */
  static withoutCluster(): ManualTerminal {
    return new ManualTerminal(ManualTerminal.#makeDirectory(), undefined);
  }

  static #makeDirectory(): string {
    const directory = mkdtempSync(join(tmpdir(), 'flotilla-manual-'));
    mkdirSync(join(directory, 'node_modules'));
    symlinkSync(root, join(directory, 'node_modules/flotilla'));
    for (const name of ['keyv', 'express', 'express-session', 'express-rate-limit', '@opentelemetry', 'zod']) {
      symlinkSync(join(root, 'node_modules', name), join(directory, 'node_modules', name));
    }
    writeFileSync(join(directory, 'flotilla'), `#!/bin/sh\n${flotillaScript}\n`, { mode: 0o755 });
    writeFileSync(join(directory, 'variables'), '');
    return directory;
  }

  private constructor(directory: string, cluster: TestCluster | undefined) {
    this.#directory = directory;
    this.#cluster = cluster;
    this.#ports = new Map(cluster?.nodes.map(({ url }, index) => [String(7001 + index), new URL(url).port]));
  }

  get cluster(): TestCluster {
    return this.#cluster!;
  }

  /** Checks the output of every example in `markdown`, and returns how many there were. */
  async runExamples(markdown: string): Promise<number> {
    const steps = blocks(markdown, 'console').flatMap((block) => block.split(/^\$ /m).slice(1));
    for (const step of steps) {
      const [command = '', ...output] = (await this.#withRealPorts(step)).trimEnd().split(/\n(?! {4})/);
      const local = command.replace('npx flotilla', 'flotilla').replace('npm run', `npm --prefix '${root}' run`);
      const check = () => this.#check(local, output);
      await (eventuallyConsistent.test(command) ? vi.waitFor(check, { ...patience, interval: 500 }) : check());
    }
    const program = blocks(markdown, 'js');
    if (program.length > 0) {
      writeFileSync(join(this.#directory, 'example.mjs'), await this.#withRealPorts(program.join('\n')));
      await this.#check('node example.mjs', blocks(markdown, 'text').join('').trimEnd().split('\n'));
    }
    return steps.length + program.length;
  }

  async close(): Promise<void> {
    await Promise.all(this.#stops.map((stop) => stop()));
    await this.#cluster?.close();
    rmSync(this.#directory, { recursive: true, force: true });
  }

  async #withRealPorts(text: string): Promise<string> {
    const documented = /\b7[01]0\d\b/g;
    const unknown = [...new Set(text.match(documented))].filter((port) => !this.#ports.has(port));
    const free = await freePorts(unknown.length);
    unknown.forEach((port, index) => this.#ports.set(port, String(free[index])));
    return text.replaceAll(documented, (port) => this.#ports.get(port)!);
  }

  async #check(command: string, output: readonly string[]): Promise<void> {
    const interrupted = output.at(-1) === '^C';
    const expected = outputPattern(interrupted ? output.slice(0, -1) : output);
    if (interrupted || command.startsWith('flotilla start')) {
      const { printed, stop } = this.#spawn(`exec ${command}`);
      await vi.waitFor(
        () => expect(normalize(printed.stdout), `${command}\n${printed.stderr}`).toMatch(expected),
        patience,
      );
      if (interrupted) await stop();
      return;
    }
    const { printed, closed } = this.#spawn(`set -a\n${command}\n[ $? = 0 ] && export -p >variables`);
    const [exitCode] = await closed;
    expect({ exitCode, stderr: printed.stderr }, command).toEqual({ exitCode: 0, stderr: '' });
    expect(normalize(printed.stdout), command).toMatch(expected);
  }

  #spawn(script: string) {
    const child = spawn('sh', ['-c', `. ./variables\n${script}`], {
      cwd: this.#directory,
      env: {
        PATH: `${this.#directory}:${process.env['PATH']}`,
        NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'],
        FLOTILLA_SERVER: this.#cluster?.nodes[0]!.url,
      },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const printed = { stdout: '', stderr: '' };
    for (const name of ['stdout', 'stderr'] as const) {
      child[name].setEncoding('utf8').on('data', (text: string) => (printed[name] += text));
    }
    const closed: Promise<unknown[]> = once(child, 'close');
    const stop = () => {
      child.kill('SIGKILL');
      return closed;
    };
    this.#stops.push(stop);
    return { printed, closed, stop };
  }
}

function blocks(markdown: string, language: string): string[] {
  return [...markdown.matchAll(/^```(\w*)\n(.*?)^```/gms)].flatMap(([, name, text]) =>
    name === language ? text! : [],
  );
}

function outputPattern(lines: readonly string[]): RegExp {
  const escaped = normalize(lines.join('\n')).replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&');
  return new RegExp(`^${escaped.replaceAll(/^…\n/gm, '(?:.*\n)*').replaceAll('…', '.*')}$`);
}

/** Masks revisions and times, which differ between runs. */
function normalize(text: string): string {
  return `${text.trimEnd()}\n`
    .replaceAll('\r', '')
    .replaceAll(/("revision":|"1-|Revision: |Staleness-Ms: )\d+/g, '$1N')
    .replaceAll(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'TIME');
}
