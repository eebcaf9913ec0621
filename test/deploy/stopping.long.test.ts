/** The scripts that run and stop a node's container, with stand-ins for `flotilla`, the node, DNS and time. */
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

  const member = { nodeId: 'flotilla-1', reasons: ['no leader is known for partitions 0'] };

  /**
   * DNS takes the states in turn, one for each check. The guard waits until the file `verdict` has its exit code.
   * `readyz` is the response of the pod's own node, which otherwise refuses the connection.
   */
  function startHook(
    states: Record<string, string>[],
    { readyz, ...surroundings }: Partial<Surroundings> & { readyz?: object | undefined } = {},
  ) {
    const preloads = ['scripted-dns.cjs', 'scripted-readyz.cjs'].map((name) => new URL(name, import.meta.url));
    const started = start(container.lifecycle!.preStop.exec.command, {
      flotilla: 'echo "$*"; until [ -s verdict ]; do pause; done; code=$(cat verdict); echo "exit $code"; exit $code',
      variables: {
        NODE_OPTIONS: preloads.map((url) => `--require "${fileURLToPath(url)}"`).join(' '),
        TEST_DNS: JSON.stringify({ zone: 'svc.corp.test.', states }),
        TEST_READYZ: JSON.stringify(readyz ?? null),
      },
      ...surroundings,
    });
    started.endSleeps();
    return started;
  }

  test.each([
    ['the node may stop', 0],
    ['the cluster does not have the node', 3],
    ['the replication factor is 1', 4],
  ])('ends after 5 s if %s', async (_, code) => {
    const { printed, write, ended, output } = startHook([installed], { readyz: member });
    await printed('node prepare-stop flotilla-1 --allow-shutdown');
    write('verdict', String(code));
    expect(await ended).toBe(0);
    expect(output()).toContain('sleep 5');
  });

  test.each([
    ['the join token is refused', 6, member],
    ['no node can verify the token', 5, member],
    ['no node responds', 5, undefined],
    ['a file cannot be read', 2, member],
    ['the command fails', 1, member],
    ['the command is killed', 137, member],
    ['the id is unknown, and the node does not confirm it', 3, undefined],
  ])('asks again if %s', async (_, code, readyz) => {
    const { write, ended, output } = startHook([installed], { readyz });
    write('verdict', String(code));
    const attempts = () => output().split(`exit ${code}\n`).length - 1;
    await vi.waitUntil(() => attempts() > 2 || output().includes('sleep 5'), patience);
    expect(output()).not.toContain('sleep 5');
    write('verdict', '0');
    expect(await ended).toBe(0);
  });

  test("asks for the node's id if that is not the name of the pod", async () => {
    const flotilla = 'echo "$*"; [ "$3" = n2 ] || exit 3';
    const { ended, output } = startHook([installed], { flotilla, readyz: { ...member, nodeId: 'n2' } });
    await ended;
    expect(output()).toContain('node prepare-stop n2 ');
  });

  test.each([
    ['has no data', { reasons: ['waiting to join'], noData: { members: [], quarantined: false } }],
    ['waits for the bootstrap', { reasons: ['the cluster is not formed: waiting for the other initial members'] }],
  ])('needs no verdict for a node that %s', async (_, state) => {
    const { write, ended } = startHook([installed], { readyz: { ...member, ...state } });
    write('verdict', '5');
    expect(await ended).toBe(0);
  });

  test('ends after an uninstall, although it gets no verdict', async () => {
    expect(await startHook([uninstalled], { flotilla: 'exit 6', readyz: member }).ended).toBe(0);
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
    const { printed, write, ended, output } = startHook(states);
    await printed('at 300 s');
    write('verdict', '0');
    await ended;
    expect(output()).toContain('exit 0');
  });

  test('keeps waiting in a pod without the DNS of the cluster', async () => {
    const { printed, write, ended, output } = startHook([uninstalled], { resolvConf: 'search corp.test\n' });
    await printed('TypeError');
    write('verdict', '0');
    await ended;
    expect(output()).toContain('exit 0');
  });
});
