/**
 * Follows the tutorial from its own text, in one shell, as a reader does. Only the ports are replaced. It packs the
 * current build and installs it with npm.
 */
import { spawn } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test, vi } from 'vitest';
import { freePorts } from '../../../src/testing/ports.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const installTimeoutMs = 600_000;
/** Repeated until the cluster has balanced its leaders or marked a node as down, as it has by the time a reader types. */
const needsSettledCluster = /^flotilla (partition transfer|status)/;

test('every step of the tutorial works as typed', { timeout: installTimeoutMs + 300_000 }, async () => {
  const page = await withFreePorts(readFileSync(join(root, 'docs/guides/tutorial.md'), 'utf8'));
  const home = mkdtempSync(join(tmpdir(), 'flotilla-tutorial-'));
  onTestFinished(() => rmSync(home, { recursive: true, force: true }));
  // Without the sources, packing cannot rebuild anything.
  for (const path of ['package.json', 'config/build', 'src/command.js', 'src/flotilla.js', 'dist']) {
    cpSync(join(root, path), join(home, 'checkout', path), { recursive: true });
  }
  symlinkSync(join(root, 'node_modules'), join(home, 'checkout/node_modules'));
  const type = openShell(join(home, 'checkout'));

  let commands = 0;
  for (const [, language, text = ''] of page.matchAll(/^```(\w*)\n(.*?)^```/gms)) {
    if (language === 'js') writeFileSync(join(home, 'links/app.mjs'), text);
    else if (language === 'sh') {
      for (const line of text.trimEnd().split('\n')) await type(line, /^/, installTimeoutMs);
    } else {
      expect(language).toBe('console');
      for (const step of text.split(/^\$ /m).slice(1)) {
        const [, command = '', output = ''] = /^(for .*?\bdone\b[^\n]*|[^\n]*)\n(.*)$/s.exec(step)!;
        // A reader types more slowly than a process exits.
        const typed = command.replace(/^kill (?:-9 )?(.*)/, '$& && { wait $1 || true; }');
        const check = () => type(typed, patternOf(output), 120_000);
        await (needsSettledCluster.test(command) ? vi.waitFor(check, { timeout: 120_000, interval: 2000 }) : check());
        commands += 1;
      }
    }
  }
  expect(commands).toBeGreaterThanOrEqual(26);
});

async function withFreePorts(page: string): Promise<string> {
  const documented = /\b(3000|7[01]0\d)\b/g;
  const ports = [...new Set(page.match(documented))];
  const free = await freePorts(ports.length);
  return page.replaceAll(documented, (port) => String(free[ports.indexOf(port)]));
}

/** `…` matches any text within a line or, on a line of its own, any lines. */
function patternOf(output: string): RegExp {
  const escaped = output.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&');
  return new RegExp(`^${escaped.replaceAll(/^…\n/gm, '(?:.*\n)*').replaceAll('…', '.*')}$`);
}

/** Returns a function that types a command, and checks its exit code and output. A background job may print later. */
function openShell(cwd: string): (command: string, output: RegExp, timeout: number) => Promise<void> {
  // npm needs the user's settings, but the tutorial must not find a cluster through the environment.
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('FLOTILLA_'));
  const env = { ...Object.fromEntries(inherited), npm_config_prefer_offline: 'true', npm_config_audit: 'false' };
  // In a process group of its own, so that its background jobs end with it.
  const shell = spawn('bash', [], { cwd, env, detached: true });
  const closed = once(shell, 'close');
  onTestFinished(async () => {
    process.kill(-shell.pid!, 'SIGKILL');
    await closed;
  });
  const printed = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    shell[name].setEncoding('utf8').on('data', (text: string) => (printed[name] += text));
  }
  const prompt = /<exit (\d+)>/;
  return async (command, output, timeout) => {
    printed.stdout = '';
    shell.stdin.write(`{ ${command}\n} </dev/null; printf '<exit %d>' $?\n`);
    const context = () => `${command}\n${printed.stderr}`;
    await vi.waitFor(() => expect(printed.stdout, context()).toMatch(prompt), { timeout });
    expect(prompt.exec(printed.stdout)?.[1], context()).toBe('0');
    const check = () => expect(printed.stdout.replace(prompt, ''), context()).toMatch(output);
    if (command.endsWith('=$!')) await vi.waitFor(check, { timeout });
    else check();
  };
}
