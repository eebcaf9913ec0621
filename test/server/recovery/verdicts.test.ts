/** The verdict for one partition after nodes are permanently lost. */
import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { SurvivorInventory, SurveyedTombstone } from '../../../src/server/recovery/survey.ts';
import { verdictOf, type RecoveredReplica, type RecoveryDecision } from '../../../src/server/recovery/verdicts.ts';
import { founded, members, replica, survey } from './surveys.ts';

const partition = founded.partition(1 as never)!;
const five = members({ voters: { 1: 'n1', 2: 'n2', 3: 'n3', 4: 'n4', 5: 'n5' } });
const three = members({ voters: { 1: 'n1', 2: 'n2', 3: 'n3' } });

interface Told {
  readonly lost: readonly string[];
  readonly beginnings?: readonly (readonly [string, number])[];
}

function verdict(surveys: readonly SurvivorInventory[], { lost, beginnings = [] }: Told): RecoveryDecision {
  return verdictOf({
    surveys,
    lost: new Set(lost as NodeId[]),
    partition,
    recoveriesByNode: new Map(beginnings.map(([nodeId, count]) => [nodeId as NodeId, count])),
  });
}

function beginning(found: RecoveryDecision): RecoveredReplica {
  if (!('beginning' in found)) throw new Error(`nothing begins: ${found.type}`);
  return found.beginning;
}

/** The verdict's type, and the node on which the partition is recovered, if any. */
function outcome(found: RecoveryDecision): string {
  return 'beginning' in found ? `${found.type} on ${found.beginning.nodeId}` : found.type;
}

describe('whether a majority survives', () => {
  test('two of three voters can continue and are left alone', () => {
    const left = ['n1', 'n2'].map((nodeId, i) =>
      survey(nodeId, { replicas: [replica(1, i + 1, { configuration: three })] }),
    );
    expect(outcome(verdict(left, { lost: ['n3'] }))).toBe('alive');
  });

  test('a voter whose node survives without its data does not count', () => {
    const left = [survey('n1', { replicas: [replica(1, 1, { configuration: three })] }), survey('n2')];
    expect(outcome(verdict(left, { lost: ['n3'] }))).toBe('recover on n1');
  });

  test('learners do not count towards a majority', () => {
    const configuration = members({ voters: { 1: 'n1', 2: 'n2', 3: 'n3' }, learners: { 4: 'n4' } });
    const left = [1, 4].map((id) => survey(`n${id}`, { replicas: [replica(1, id, { configuration })] }));
    expect(outcome(verdict(left, { lost: ['n2', 'n3'] }))).toBe('recover on n1');
  });

  test('a joint configuration needs a majority of both voter sets', () => {
    const joint = members({ voters: { 1: 'n1', 4: 'n4', 5: 'n5' }, outgoing: { 1: 'n1', 2: 'n2', 3: 'n3' } });
    const left = [1, 4, 5].map((id) => survey(`n${id}`, { replicas: [replica(1, id, { configuration: joint })] }));
    expect(outcome(verdict(left, { lost: ['n2', 'n3'] }))).toBe('recover on n1');
  });

  describe('a voter change that only one replica has, and whose new members are lost,', () => {
    const joint = members({ voters: { 1: 'n1', 4: 'n4', 5: 'n5' }, outgoing: { 1: 'n1', 2: 'n2', 3: 'n3' } });
    const ahead = survey('n1', { replicas: [replica(1, 1, { configuration: joint, end: [11, 2] })] });
    const behind = [2, 3].map((id) => survey(`n${id}`, { replicas: [replica(1, id, { configuration: three })] }));

    test('is undone by a majority of the old voters, without recovery', () => {
      expect(outcome(verdict([ahead, ...behind], { lost: ['n4', 'n5'] }))).toBe('alive');
    });

    test("needs recovery if that replica's vote is needed, since it refuses shorter logs", () => {
      expect(outcome(verdict([ahead, ...behind.slice(0, 1)], { lost: ['n3', 'n4', 'n5'] }))).toBe('recover on n1');
    });
  });

  test('a removed replica cannot vote, but is used if no other survives', () => {
    const later = members({ voters: { 4: 'n4', 5: 'n5', 6: 'n3' } });
    const removed = replica(1, 1, { configuration: later, removed: true, votes: false });
    const left = [survey('n1', { replicas: [removed] })];
    expect(outcome(verdict(left, { lost: ['n3', 'n4', 'n5'] }))).toBe('recover on n1');
  });

  test('nothing is done without a majority if no voter is declared lost', () => {
    const left = [survey('n1', { replicas: [replica(1, 1, { configuration: three })] })];
    expect(outcome(verdict(left, { lost: ['n5'] }))).toBe('stuck');
  });
});

describe('the chosen replica', () => {
  const lost = ['n3', 'n4', 'n5'];
  const left = (
    one: Parameters<typeof replica>[2]['end'],
    other: Parameters<typeof replica>[2]['end'],
  ): readonly SurvivorInventory[] => [
    survey('n1', { replicas: [replica(1, 1, { configuration: five, ...(one && { end: one }) })] }),
    survey('n2', { replicas: [replica(1, 2, { configuration: five, ...(other && { end: other }) })] }),
  ];

  test('is the one with the longer log', () => {
    expect(outcome(verdict(left([10, 2], [11, 2]), { lost }))).toBe('recover on n2');
    expect(outcome(verdict(left([12, 2], [11, 2]), { lost }))).toBe('recover on n1');
  });

  test('is the one with the later term, whatever the lengths', () => {
    expect(outcome(verdict(left([99, 2], [11, 3]), { lost }))).toBe('recover on n2');
  });

  test('is a learner if that has the best log', () => {
    const configuration = members({ voters: { 1: 'n1', 3: 'n3', 5: 'n5' }, learners: { 2: 'n2' } });
    const found = [
      survey('n1', { replicas: [replica(1, 1, { configuration, end: [10, 2] })] }),
      survey('n2', { replicas: [replica(1, 2, { configuration, end: [11, 2] })] }),
    ];
    expect(outcome(verdict(found, { lost: ['n3', 'n5'] }))).toBe('recover on n2');
    const equal = found.map((one) => ({
      ...one,
      replicas: one.replicas.map((r) => ({ ...r, lastIndex: 9 as never })),
    }));
    expect(outcome(verdict(equal.toReversed(), { lost: ['n3', 'n5'] })), 'of equal ones, who votes').toBe(
      'recover on n1',
    );
  });

  test('is, among equals, the one whose node has fewer recovered partitions', () => {
    expect(outcome(verdict(left([10, 2], [10, 2]), { lost }))).toBe('recover on n1');
    expect(
      outcome(
        verdict(left([10, 2], [10, 2]), {
          lost,
          beginnings: [
            ['n1', 2],
            ['n2', 1],
          ],
        }),
      ),
    ).toBe('recover on n2');
  });
});

describe('the new replica', () => {
  test('is the sole voter, with a new id, term and generation, right after the old log', () => {
    const found = beginning(
      verdict([survey('n1', { replicas: [replica(1, 1, { configuration: three, end: [10, 7] })] })], {
        lost: ['n2', 'n3'],
      }),
    );
    expect(found).toEqual({
      partition: 1,
      nodeId: 'n1',
      replicaId: 3 + 2 ** 16,
      incarnation: 2,
      index: 11,
      term: 7 + 2 ** 20,
      configuration: members({ voters: { [3 + 2 ** 16]: 'n1' }, generation: 2 }),
    });
  });

  test('has an id above all known ones, including tombstones, and a term above all known terms', () => {
    const knowing = members({ voters: { 1: 'n1', 2: 'n2', 3: 'n3' }, max: 9 });
    const dead: SurveyedTombstone = {
      partition: partition.id,
      through: 12 as never,
      replicaIdMax: 40 as never,
    };
    const surveys = [
      survey('n1', { replicas: [replica(1, 1, { configuration: three, end: [10, 7] })] }),
      survey('n4', { replicas: [replica(1, 8, { configuration: knowing, end: [3, 1], currentTerm: 30 as never })] }),
      survey('n5', { dead: [dead] }),
    ];
    const found = beginning(verdict(surveys, { lost: ['n2', 'n3'] }));
    expect([found.nodeId, found.replicaId, found.term]).toEqual(['n1', 40 + 2 ** 16, 30 + 2 ** 20]);
  });

  test('gets a higher generation than any that a survivor knows', () => {
    const again = members({ voters: { 65539: 'n1' }, generation: 2 });
    const found = verdict([survey('n2', { replicas: [replica(1, 2, { configuration: again, votes: false })] })], {
      lost: ['n1'],
    });
    expect(beginning(found)).toMatchObject({ incarnation: 3, configuration: { generation: 3 } });
    const told = verdictOf({
      surveys: [survey('n2')],
      lost: new Set(partition.replicas.map(({ nodeId }) => nodeId)),
      partition: { ...partition, generation: 4 },
      recoveriesByNode: new Map(),
    });
    expect(beginning(told)).toMatchObject({ incarnation: 5, term: 4 * 2 ** 20 });
  });
});

describe('a partition without survivors', () => {
  const lost = ['n1', 'n2', 'n3', 'n4', 'n5'];

  test('restarts empty on the node with the fewest recovered partitions', () => {
    const left = [survey('n6'), survey('n7')];
    const found = verdict(left, {
      lost,
      beginnings: [
        ['n6', 3],
        ['n7', 1],
      ],
    });
    expect(outcome(found)).toBe('empty on n7');
    expect(beginning(found)).toMatchObject({ index: 1, incarnation: 2, replicaId: 3 + 2 ** 16, term: 2 ** 20 });
  });

  test('restarts only if its nodes in the map were declared lost', () => {
    expect(outcome(verdict([survey('n6')], { lost: ['n7'] }))).toBe('stuck');
  });
});
