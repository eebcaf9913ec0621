/**
 * Forced recovery during and after a split. `test/process/recovery/split-recovery.long.test.ts` runs it on real nodes.
 */
import { expect, test } from 'vitest';
import { decisionLines } from '../../../src/cli/recover/lines.ts';
import type { SplitRecord } from '../../../src/cluster/map/split-records.ts';
import { decodeCommand, encodeCommand } from '../../../src/core/kv/command.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { EntryKind, type Entry } from '../../../src/core/raft/types.ts';
import { splitOutcomesIn } from '../../../src/server/recovery/split-survey.ts';
import { decodeSurvey, encodeSurvey } from '../../../src/server/recovery/survey-file.ts';
import type { SurvivorInventory } from '../../../src/server/recovery/survey.ts';
import { batch, put, transaction } from '../../core/kv/partition.ts';
import { actionsFor, decided, splitSurvey, type SplitState } from './split-surveys.ts';
import { members } from './surveys.ts';

test.each<[string, SplitState, string[]]>([
  ['during the copy', { phase: 'copy', child: 'filling' }, ['continues', 'continues']],
  ['before the child has started', { phase: 'copy' }, ['continues', 'continues']],
  [
    'whose last entry may narrow the parent',
    { phase: 'copy', rows: 'proposed', child: 'filling' },
    ['continues', 'continues'],
  ],
  ['after the parent was narrowed', { phase: 'copy', rows: 'kept', child: 'filling' }, ['narrows', 'continues']],
  ['that only the child shows', { phase: 'copy', child: 'open' }, ['narrows', 'continues']],
  ['that only the map shows', { phase: 'done' }, ['narrows', 'continues']],
  ['that only the parent shows', { rows: 'kept' }, ['narrows', 'continues']],
  ['that only the end of the metadata log shows', { phase: 'copy', unapplied: 'prune' }, ['narrows', 'continues']],
  ['that was abandoned', { phase: 'abandoned', child: 'filling' }, ['abandons']],
  ['that was abandoned, although a deposed leader narrows', { phase: 'abandoned', rows: 'proposed' }, ['abandons']],
  [
    'that is abandoned at the end of the metadata log',
    { phase: 'copy', unapplied: 'abandoned', rows: 'proposed' },
    ['abandons', 'continues'],
  ],
  ['that is complete', { phase: 'done', rows: 'released', child: 'open' }, ['narrows', 'opens']],
  ['whose rows are gone', { phase: 'done', rows: 'released' }, ['narrows', 'opens without its keys']],
  [
    'whose rows are only in part left',
    { phase: 'prune', rows: 'released', child: 'filling' },
    ['narrows', 'opens without its keys'],
  ],
])('a split %s', (_, state, actions) => {
  expect(actionsFor(state)).toEqual(actions);
  const survey = splitSurvey('n1', state);
  expect(decodeSurvey(encodeSurvey(survey))).toEqual(survey);
});

test.each([
  ['the child', { parent: 2, from: 0xc000_0000, to: 0xffff_ffff }],
  ['the parent', { parent: 1, from: 0x4000_0000, to: 0x7fff_ffff }],
])('a split that only a later split of %s shows narrows the parent', (_, later) => {
  const survey = splitSurvey('n1', { phase: 'copy' });
  const first = survey.map.splits![0]!;
  const second = { record: { ...first.record, ...later, child: 3 } as SplitRecord, revision: 6 };
  const { entries } = decided([{ ...survey, map: { ...survey.map, splits: [first, second] } }]);
  const body = entries.get(first.record.parent)?.body;
  expect(body && decodeCommand(Buffer.from(body)).command).toMatchObject({ children: [{ partition: 2 }] });
});

test("a child that is opened continues on its parent's clock", () => {
  const { entries } = decided([splitSurvey('n1', { phase: 'done', rows: 'released', child: 'filling' })]);
  expect([...entries.values()].map(({ body }) => decodeCommand(Buffer.from(body)).stamp.logTime)).toEqual([5000, 5000]);
});

test('a split that no map has is recorded in the recovered metadata group', () => {
  const { directory } = decided([splitSurvey('n1', { rows: 'kept' })]);
  expect(directory?.change.splits).toMatchObject([{ record: { child: 2, parent: 1, from: 0x8000_0000 } }]);
});

test('a child is left alone if a survivor that has not heard of it completes its majority', () => {
  const { verdicts } = decided([splitSurvey('n1', { phase: 'copy', child: 'filling' }), splitSurvey('n2', {})]);
  expect(verdicts.map(({ type }) => type)).toEqual(['alive', 'alive', 'alive']);
});

test('so is the child of a second split, if that survivor has heard only of the first', () => {
  const [n1, n2] = ['n1', 'n2'].map((nodeId) => splitSurvey(nodeId, { phase: 'done', child: 'open' })) as [
    SurvivorInventory,
    SurvivorInventory,
  ];
  const first = n1.map.splits![0]!;
  const record = { ...first.record, child: 3, from: 0x4000_0000, to: 0x7fff_ffff, phase: 'copy' } as SplitRecord;
  const map = { ...n1.map, splits: [first, { record, revision: 6 }] };
  const replicas = [...n1.replicas, { ...n1.replicas[2]!, partition: record.child }];
  const { verdicts } = decided([{ ...n1, map, replicas }, n2]);
  expect(verdicts.map(({ type }) => type)).toEqual(['alive', 'alive', 'alive', 'alive']);
});

test('the plan says which children lose their keys', () => {
  const lines = (state: SplitState): string => decisionLines(decided([splitSurvey('n1', state)])).join('\n');
  expect(lines({ phase: 'prune', rows: 'released', child: 'filling' })).toMatch(
    /NO COMPLETE REPLICA LEFT[^]*1 of them have no/,
  );
  expect(lines({ phase: 'prune', rows: 'kept' })).not.toMatch(/NO .*REPLICA|no surviving/);
});

test.each([transaction, batch])('the outcome of a split is found in an entry of the metadata group (%#)', (wrap) => {
  const found = (['copy', 'prune', 'abandoned'] as const).flatMap((phase) => {
    const { record } = splitSurvey('n1', { phase }).map.splits![0]!;
    const body = encodeCommand(wrap(put('split/2', JSON.stringify(record))));
    return splitOutcomesIn({ kind: EntryKind.command, body } as unknown as Entry);
  });
  expect(found.map(({ phase }) => phase)).toEqual(['prune', 'abandoned']);
});

test.each<[string, SplitState]>([
  ['the end of its metadata log', { unapplied: 'prune' }],
  ['its narrowed parent', { rows: 'kept' }],
  ['its open child', { child: 'open' }],
])('a split narrows the parent if only one of two survivors shows it, by %s', (_, evidence) => {
  // The survivors are no majority, because n2 does not vote.
  const configuration = members({ voters: { 1: 'n1', 3: 'n3' }, learners: { 2: 'n2' } });
  for (const witness of ['n1', 'n2']) {
    const surveys = ['n1', 'n2'].map((nodeId) => {
      const survey = splitSurvey(nodeId, { phase: 'copy', child: 'filling', ...(nodeId === witness && evidence) });
      return {
        ...survey,
        replicas: survey.replicas.map((replica) => ({ ...replica, configuration, votes: nodeId === 'n1' })),
      };
    });
    const body = decided(surveys).entries.get(1 as PartitionId)?.body;
    expect(body && decodeCommand(Buffer.from(body)).command, witness).toMatchObject({ children: [{ partition: 2 }] });
  }
});
