/** The races between raising the feature level and adding a node. */
import { describe, expect, test, vi } from 'vitest';
import { silentLogger } from '../../../src/base/logger.ts';
import { LevelRaiser, type LevelRaiserPorts } from '../../../src/cluster/features/level-raiser.ts';
import type { LevelReport } from '../../../src/cluster/features/level-report.ts';
import type { CheckedNode } from '../../../src/cluster/controller/members/joins.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { addition, JoinsWorld } from '../controller/joins-world.ts';
import type { Joiner } from '../metadata/metadata-world.ts';
import { nodeRecord } from '../metadata/samples.ts';

const raising = { type: 'level', record: { level: 2, phase: 'raising' } } as const;
const joining = { type: 'node', record: nodeRecord('n4', { standing: 'joining' }) } as const;
const promised: LevelReport = { supported: 2, promised: 2, active: 1 };
const founders = { n1: promised, n2: promised, n3: promised };
const tooOld = 'n4 supports feature level 1, but level 2 is required: upgrade that node';

function downgrade(joiner: Joiner): Joiner {
  joiner.state = { ...joiner.state, levels: { supported: 1, promised: 1, active: 1 } };
  return joiner;
}

/** The phase of the level record after one step in which the members respond with these reports. */
async function phaseAfterStep(
  world: JoinsWorld,
  reports: Readonly<Record<string, LevelReport>>,
  confirm: LevelRaiserPorts['confirm'] = () => Promise.resolve(true),
): Promise<string | undefined> {
  const { map, state, writer, levels } = world;
  const raiseAll = () => Promise.resolve(new Map(Object.entries(reports) as [NodeId, LevelReport][]));
  const raiser = new LevelRaiser({
    map,
    state,
    writer,
    levels,
    levelExchange: { raiseAll },
    confirm,
    logger: silentLogger,
  });
  await raiser.begin(2, Infinity);
  await raiser.step(Infinity);
  return state.level?.record.phase;
}

describe('the level becomes active', () => {
  test('only with a durable promise of every member, not because they support it', async () => {
    const world = await JoinsWorld.start();
    expect(await phaseAfterStep(world, { ...founders, n3: { ...promised, promised: 1 } })).toBe('raising');
    expect(await phaseAfterStep(world, founders)).toBe('active');
  });

  test('only with the promise of a joining node, but without that of a removed one', async () => {
    const world = await JoinsWorld.start();
    await world.record(joining);
    expect(await phaseAfterStep(world, founders)).toBe('raising');
    await world.record({ type: 'node', record: nodeRecord('n4', { standing: 'removed' }) });
    expect(await phaseAfterStep(world, founders)).toBe('active');
  });

  test('only after a read that begins once the promises have arrived', async () => {
    const world = await JoinsWorld.start();
    const calls: string[] = [];
    const raiseAll = async () => {
      await world.clock.advance(10);
      calls.push('promises');
      return new Map<NodeId, LevelReport>();
    };
    const confirm = () => Promise.resolve(calls.push('read') > 0);
    await world.record(raising);
    await new LevelRaiser({ ...world.ports(), levelExchange: { raiseAll }, confirm }).step(Infinity);
    expect(calls).toEqual(['promises', 'read']);
  });

  test('only if the records are loaded after that read, because the members may be outdated otherwise', async () => {
    const world = await JoinsWorld.start();
    vi.spyOn(world.state, 'loaded', 'get').mockReturnValue(false);
    expect(await phaseAfterStep(world, founders)).toBe('raising');
  });

  test('only if no higher raise was recorded meanwhile', async () => {
    const world = await JoinsWorld.start();
    const higher = { ...raising, record: { ...raising.record, level: 3 } };
    await phaseAfterStep(world, founders, () => world.record(higher).then(() => true));
    expect(world.state.level?.record).toEqual(higher.record);
  });

  test('only after a linearizable read, which shows a node that another controller added meanwhile', async () => {
    const world = await JoinsWorld.start();
    expect(await phaseAfterStep(world, founders, () => Promise.resolve(false))).toBe('raising');
    expect(await phaseAfterStep(world, founders, () => world.record(joining).then(() => true))).toBe('raising');
  });
});

describe('joining', () => {
  test('refuses an older build once the raise is recorded', async () => {
    const world = await JoinsWorld.start();
    await world.record(raising);
    downgrade(world.join('n4'));
    expect(await world.check(addition('n4'))).toBe(tooOld);
  });

  test('refuses an older build after a forced recovery has lost the record', async () => {
    const world = await JoinsWorld.start();
    world.levels.raise({ promised: 2, active: 1 });
    downgrade(world.join('n4'));
    expect(await world.check(addition('n4'))).toBe(tooOld);
  });

  test('does not add an older build that was checked before the raise began', async () => {
    const world = await JoinsWorld.start();
    downgrade(world.join('n4'));
    const found = await world.joins.check(addition('n4'), Infinity);
    expect(found).not.toHaveProperty('refused');
    await world.record(raising);
    expect(await world.joins.begin(addition('n4'), found as CheckedNode, Infinity)).toBe(false);
    expect(world.known()).toBeUndefined();
  });

  test('does not approve a joining node that has been downgraded', async () => {
    const world = await JoinsWorld.start();
    await world.record(raising);
    const joiner = downgrade(await world.asked());
    await world.step();
    expect(joiner.approvals).toEqual([]);
  });

  test('makes a node promise the level that is being raised', async () => {
    const world = await JoinsWorld.start();
    const joiner = await world.asked();
    await world.record(raising);
    await world.step();
    expect(joiner.approvals).toMatchObject([{ levels: { promised: 2, active: 1 } }]);
  });
});
