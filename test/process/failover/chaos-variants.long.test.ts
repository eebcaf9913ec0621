/** Chaos runs with the other log store, with TLS and splits, and with a seeded bug that they must detect. */
import { expect, onTestFinished, test } from 'vitest';
import type { FaultKind } from '../../tools/chaos/faults.ts';
import { Rig } from '../../tools/chaos/rig.ts';
import { leadersTogether, run } from '../../tools/chaos/run.ts';
import { seed } from '../../seed.ts';
import { startForFaults, startTimeoutMs, type ClusterOptions } from '../../start-cluster.ts';
import { answersBeforeFsync, programWith } from '../support/patched-program.ts';

const options = { seed, nodes: 3, partitions: 3, perSecond: 100, startCluster: startForFaults } as const;

test(`seed ${seed}: a log in LevelDB survives power cuts and corrupt files`, async () => {
  const kinds: FaultKind[] = ['power cut', 'failing fsync', 'damaged file', 'damage while running', 'kill at start'];
  const settings = { storage: { logStore: 'leveldb' } } as const;
  const atLeast = { kinds: 3, writes: 1000 };
  const { broken } = await run({ ...options, settings, seconds: 15, atLeast, kinds, say: () => undefined });
  expect(broken).toEqual([]);
});

test(`seed ${seed}: with TLS, tokens and leaders together, splits that meet faults end and lose nothing`, async () => {
  const said: string[] = [];
  const kinds: FaultKind[] = [
    'kill leader',
    'isolate',
    'reset',
    'flipped bit',
    'emptied disk',
    'slow senders',
    'kill at start',
  ];
  const atLeast = { kinds: kinds.length, writes: 1000 };
  const splitting = { ...options, partitions: 2, splits: true, secure: true, settings: leadersTogether };
  const { broken } = await run({ ...splitting, seconds: 0, atLeast, kinds, say: (line) => said.push(line) });
  expect(broken).toEqual([]);
  expect(Number(/split 2 partitions into (\d+)/.exec(said.join('\n'))?.[1])).toBeGreaterThan(2);
});

test('the proxies know which node dials, although TLS hides the handshake', async () => {
  const rig = await Rig.start({ nodes: 3, partitions: 2, secure: true, startCluster: startForFaults });
  onTestFinished(() => rig.close());
  const [isolated, other] = rig.nodes;
  const states = async () => {
    const response = await rig.cluster.request('GET', '/v1/cluster', { node: other! });
    return (response.json() as { nodes?: { state: string }[] }).nodes?.map(({ state }) => state);
  };
  // Only its outgoing bytes are lost, both on connections that it dialed and on those that it accepted.
  rig.cutOff(isolated!, 'out');
  await expect.poll(states, { interval: 250 }).toEqual(['down', 'up', 'up']);
  rig.links.heal();
  await expect.poll(states, { interval: 250 }).toEqual(['up', 'up', 'up']);
});

test('a power cut exposes nodes that acknowledge before their fsync completes', async (context) => {
  const program = await programWith(answersBeforeFsync);
  const found: string[] = [];
  try {
    const kinds: FaultKind[] = ['power cut'];
    const start = (given?: ClusterOptions) => program.startCluster({ ...given, timeoutMs: startTimeoutMs });
    const patched = { ...options, partitions: 6, perSecond: 200, startCluster: start as typeof startForFaults };
    // The first or second power cut usually exposes the bug and ends the run.
    const { broken } = await run({ ...patched, seconds: 180, kinds, say: () => undefined });
    found.push(...broken);
  } catch (error) {
    // The nodes detect the loss themselves.
    const { message } = error as Error;
    if (/cannot inject power cut/.test(message)) context.skip(`there is no C compiler: ${message}`);
    expect(message).toMatch(/\.damaged-.*: quarantined although no corruption was injected/);
    found.push(message);
  } finally {
    program.remove();
  }
  expect(found.length).toBeGreaterThan(0);
});
