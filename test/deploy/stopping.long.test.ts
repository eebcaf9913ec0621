/** The scripts that run and stop a node's container, with stand-ins for `flotilla`, DNS and the passing of time. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { parseAllDocuments } from 'yaml';
import type { Pod } from '../process/kubernetes/support/objects.ts';

const manifest = parseAllDocuments(
  readFileSync(new URL('../../config/deploy/kubernetes.yaml', import.meta.url), 'utf8'),
);
const nodes = manifest.find((one) => one.get('kind') === 'StatefulSet')!.toJS() as { spec: { template: Pod } };
const [container] = nodes.spec.template.spec.containers;
const patience = { timeout: 20_000, interval: 20 };

interface Surroundings {
  /** The shell script that stands in for the command. */
  readonly flotilla: string;
  readonly variables?: Record<string, string>;
  readonly resolvConf?: string;
}

/** `sleep` prints its duration, and ends when the test calls `endSleeps`. */
function start([command, ...words]: string[], { flotilla, variables, resolvConf }: Surroundings) {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-stopping-'));
  const write = (name: string, text: string) => writeFileSync(join(directory, name), text, { mode: 0o755 });
  write('flotilla', `#!/bin/sh\npause() { /bin/sleep 0.02; }\n${flotilla}\n`);
  write('sleep', '#!/bin/sh\necho "sleep $1"; until [ -e later ]; do /bin/sleep 0.02; done\n');
  write('resolv.conf', resolvConf ?? 'search shop.svc.corp.test svc.corp.test corp.test\noptions ndots:5\n');
  const child = spawn(
    command!,
    words.map((word) => word.replace('/etc/resolv.conf', 'resolv.conf')),
    {
      cwd: directory,
      env: {
        PATH: `${directory}:${dirname(process.execPath)}:${process.env['PATH']}`,
        POD: 'flotilla-1',
        ...variables,
      },
      detached: true,
    },
  );
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text: Buffer) => (output += text.toString()));
  let isClosed = false;
  // A container runtime also waits until no process holds the output open.
  const ended = once(child, 'close').then(() => {
    isClosed = true;
    return child.exitCode;
  });
  onTestFinished(async () => {
    if (!isClosed) process.kill(-child.pid!, 'SIGKILL');
    await ended;
    rmSync(directory, { recursive: true });
  });
  return {
    child,
    ended,
    write,
    output: () => output,
    printed: (text: string) => vi.waitFor(() => expect(output).toContain(text), patience),
    endSleeps: () => write('later', ''),
  };
}

describe.skipIf(process.platform !== 'linux')("a node's container", () => {
  async function startNode(traps: string) {
    const flotilla = `${traps}; echo "started with $# words: $*"; until [ -e fail ]; do pause; done; exit 74`;
    const started = start([...container.command!, 'start', 'two words'], { flotilla });
    await started.printed('started with 2 words: start two words');
    return started;
  }

  test.each(['SIGTERM', 'SIGINT'] as const)('stops the node at %s, and exits with its code', async (signal) => {
    const { child, printed, write } = await startNode(`trap 'echo stopping' TERM`);
    child.kill(signal);
    await printed('stopping');
    write('fail', '');
    expect(await once(child, 'exit')).toEqual([74, null]);
  });

  test('kills a node that hangs 30 s after SIGTERM', async () => {
    const { child, printed, endSleeps, ended } = await startNode(`trap '' TERM`);
    child.kill('SIGTERM');
    await printed('sleep 30');
    endSleeps();
    expect(await ended).toBe(137);
  });

  test('neither stops nor kills the node after SIGHUP', async () => {
    const { child, write, endSleeps, ended, output } = await startNode(`trap 'echo signaled' TERM HUP`);
    endSleeps();
    child.kill('SIGHUP');
    write('fail', '');
    expect(await ended).toBe(74);
    expect(output()).not.toMatch(/sleep|signaled/);
  });
});

describe.skipIf(process.platform !== 'linux')('the preStop hook', () => {
  const [client, peer, own] = ['flotilla.shop', 'flotilla-peer.shop', 'kubernetes.default'];
  const uninstalled = { [own]: 'found' };
  const installed = { ...uninstalled, [client]: 'found', [peer]: 'found' };
  const failing = { [client]: 'EAI_AGAIN', [peer]: 'EAI_AGAIN' };

  /** DNS takes the states in turn, one for each check. The guard waits until the file `verdict` has its exit code. */
  function startHook(states: Record<string, string>[], surroundings: Partial<Surroundings> = {}) {
    const started = start(container.lifecycle!.preStop.exec.command, {
      flotilla: 'echo "$*"; until [ -s verdict ]; do pause; done; exit $(cat verdict)',
      variables: {
        NODE_OPTIONS: `--require "${fileURLToPath(new URL('scripted-dns.cjs', import.meta.url))}"`,
        TEST_DNS: JSON.stringify({ zone: 'svc.corp.test.', states }),
      },
      ...surroundings,
    });
    started.endSleeps();
    return started;
  }

  test.each([0, 6])('ends 5 s after the guard, with its exit code %i', async (code) => {
    const { printed, write, ended, output } = startHook([installed]);
    await printed('node prepare-stop flotilla-1 --allow-shutdown');
    write('verdict', String(code));
    expect(await ended).toBe(code);
    expect(output()).toContain('sleep 5');
  });

  test('ends once both Services have been gone for 45 s', async () => {
    const { ended, output } = startHook([uninstalled]);
    expect(await ended).toBe(0);
    expect(output().match(/at \d+ s/g)).toEqual(Array.from({ length: 16 }, (_, at) => `at ${3 * (at + 1)} s`));
  });

  test.each([
    ['the Services exist', [installed]],
    ['DNS denies the Service that has no endpoints', [{ ...uninstalled, [peer]: 'found' }]],
    ['DNS denies only the peer Service', [{ ...uninstalled, [client]: 'found' }]],
    ['DNS fails', [{ ...failing, [own]: 'EAI_AGAIN' }]],
    ['DNS fails for all but a cached name', [{ ...failing, [own]: 'found' }]],
    ['DNS denies every name', [{}]],
    ['the Services are gone for only 30 s at a time', [...Array<typeof uninstalled>(11).fill(uninstalled), installed]],
  ])('keeps waiting while %s', async (_, states) => {
    const { printed, write, ended } = startHook(states);
    await printed('at 300 s');
    write('verdict', '5');
    expect(await ended).toBe(5);
  });

  test('keeps waiting in a pod without the DNS of the cluster', async () => {
    const { printed, write, ended } = startHook([uninstalled], { resolvConf: 'search corp.test\n' });
    await printed('TypeError');
    write('verdict', '5');
    expect(await ended).toBe(5);
  });
});
