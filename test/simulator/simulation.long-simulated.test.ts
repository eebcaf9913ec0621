/** Runs the simulator on single seeds, and checks that a seed always produces the same run. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { isBusy, type Activity } from '../tools/simulator/busy.ts';
import { simulate } from '../tools/simulator/simulation.ts';
import { expectNoLostFields } from '../network/rpc/lost-fields.ts';
import { basic } from './kept-seeds.ts';

const program = fileURLToPath(new URL('../tools/main.ts', import.meta.url));

function tool(...words: readonly string[]): { readonly status: number | null; readonly output: string } {
  const { status, stdout, stderr } = spawnSync(process.execPath, [program, ...words], {
    encoding: 'utf8',
    // A trace can exceed the default of 1 MiB.
    maxBuffer: Infinity,
  });
  return { status, output: stdout + stderr };
}

const traceHashIn = (output: string): string => /^trace ([0-9a-f]{16})$/m.exec(output)![1]!;

describe('no invariant is violated', () => {
  describe('and no peer message loses a field', () => {
    expectNoLostFields();

    test('by a seed that selects splits', async () => {
      const { violation, happened } = await simulate({ seed: 25, swarm: { ...basic, seconds: 15 } });
      expect(violation).toBeUndefined();
      expect(happened.splits).toBeGreaterThan(0);
    });
  });

  test.each([4, 5])('by a single node: seed %i', async (seed) => {
    const { violation } = await simulate({
      seed,
      swarm: { nodes: 1, replicationFactor: 1, partitions: 2, seconds: 8 },
    });
    expect(violation).toBeUndefined();
  });

  test('by a cluster with 64 partitions', async () => {
    const { violation } = await simulate({ seed: 2, swarm: { ...basic, partitions: 64, seconds: 15 } });
    expect(violation).toBeUndefined();
  });
});

test('a seed and its flags produce the same run in two processes, with or without tracing', async () => {
  // Seed 12 selects transactions. Seed 10 selects neither those nor cold reads.
  const runs = [
    { seed: 12, flags: [], swarm: {} },
    { seed: 10, flags: ['--transactions', '--cold-reads'], swarm: { transactional: true, coldReads: true } },
  ];
  const hashes = new Set<string>();
  for (const { seed, flags, swarm } of runs) {
    const { traceHash, violation } = await simulate({ seed, swarm: { ...swarm, seconds: 12 } });
    const { status, output } = tool('sim', '--seed', String(seed), '--seconds', '12', '--trace', ...flags);
    expect([violation, status]).toEqual([undefined, 0]);
    expect(traceHashIn(output)).toBe(traceHash);
    expect(/^groups: .*/m.exec(output)?.[0]).toMatch(/ [1-9]\d+ multi-key transactions/);
    hashes.add(traceHash);
  }
  expect(hashes.size).toBe(2);
});

test('measuring coverage keeps the trace, and a worker measures the same as the main thread', () => {
  const short = ['--seconds', '2', '--nodes', '3', '--partitions', '1', '--clients', '2'];
  const single = tool('sim', '--seed', '1', '--coverage', ...short);
  const campaign = tool('sim', '--from', '1', '--seeds', '1', '--workers', '1', '--coverage', ...short);
  expect([single.status, campaign.status]).toEqual([0, 0]);
  expect(traceHashIn(single.output)).toBe(traceHashIn(tool('sim', '--seed', '1', ...short).output));
  expect(single.output).toMatch(/^total +[2-8]\d\.\d%/m);
  expect(campaign.output.split('never executed:')[1]).toBe(single.output.split('never executed:')[1]);
});

test('a failure names the rule, the commit and the command that replays it', () => {
  const caught = tool('sim', '--seed', '1', '--bug', 'vote-before-durable', '--partitions', '2');
  expect(caught.status).toBe(1);
  expect(caught.output).toContain('VIOLATION (spoke too early)');
  const command = /^replay: npm run sim -- (.*)$/m.exec(caught.output)?.[1] ?? '';
  expect(command).toBe('--seed 1 --bug vote-before-durable --partitions 2');
  const timeless = (output: string): string => output.replace(/^.* simulated s in .*$/m, '');
  expect(timeless(tool('sim', ...command.split(' ')).output)).toBe(timeless(caught.output));
});

test.each([
  [['sim', '--seed', 'x'], 'Expected a whole number'],
  [['sim', '--seeds', '1', '--trace'], '--trace has no effect without --seed'],
  [['sim', '--bug', 'none'], 'unknown bug "none"'],
  [['sim', '--bug', 'vote-before-durable', '--coverage'], '--coverage and --bug cannot be used together'],
  [['sim', '--faults', 'kill,flood'], 'unknown fault in --faults; choose from kill, power cut'],
])('a usage error exits with code 2: %j', (words, message) => {
  const { status, output } = tool(...words);
  expect(output).toContain(message);
  expect(status).toBe(2);
});

describe('a run counts', () => {
  const busy: Activity = {
    simulatedMs: 66_000,
    operations: 1500,
    elections: 2,
    faults: new Map([
      ['kill', 1],
      ['pause', 1],
      ['split', 1],
    ]),
    swarm: { clients: 10, hotKeys: 20, seconds: 60 },
    calm: { operations: 100, unknown: 5 },
  };

  const short = { swarm: { ...busy.swarm, seconds: 15 } };

  test.each<readonly [string, Partial<Activity>, boolean]>([
    ['when it is busy', {}, true],
    ['not when it is short', { simulatedMs: 59_000 }, false],
    ['when a short one is as busy', { ...short, simulatedMs: 20_000, operations: 300 }, true],
    ['not when a short one has few operations a second', { ...short, simulatedMs: 20_000, operations: 199 }, false],
    ['not with few operations', { operations: 499 }, false],
    ['not with few operations a second', { simulatedMs: 200_000 }, false],
    ['not without an election', { elections: 0 }, false],
    ['not with two kinds of fault', { faults: new Map([['kill', 9]]) }, false],
    ['not with too many outcomes unknown away from faults', { calm: { operations: 100, unknown: 6 } }, false],
  ])('%s', (_what, change, counts) => {
    expect(isBusy({ ...busy, ...change })).toBe(counts);
  });
});

test('faults happen, and are counted', async () => {
  const { faults, starts, unknown, violation } = await simulate({
    seed: 6,
    swarm: { ...basic, seconds: 40, faults: ['kill', 'split'], nodes: 3, partitions: 2, transactional: false },
  });
  expect(violation).toBeUndefined();
  expect([...faults.keys()].toSorted()).toEqual(['kill', 'split']);
  expect(starts).toBeGreaterThan(3);
  expect(unknown).toBeGreaterThan(0);
});

test.each([
  [1, true],
  [0, false],
])('with quiesceTicks %i leaders of quiesced groups are cut off: %s', async (quiesceTicks, happens) => {
  const swarm = { seconds: 6, faults: ['isolate silent leader' as const], faultEveryMs: 500, nodes: 3, quiesceTicks };
  const { faults, violation } = await simulate({ seed: 6, swarm: { ...basic, ...swarm } });
  expect([violation, (faults.get('isolate silent leader') ?? 0) > 0]).toEqual([undefined, happens]);
});
