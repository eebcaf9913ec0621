import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { changesOf } from '../../../../src/core/kv/changes.ts';
import {
  commandHeaderBytes,
  CommandFormatError,
  decodeCommand,
  encodeCommand,
} from '../../../../src/core/kv/command.ts';
import type { RestoreStep } from '../../../../src/core/kv/commands/restore.ts';
import { decodeResult, encodeResult } from '../../../../src/core/kv/result-codec.ts';
import { revisionOf } from '../../../../src/core/kv/revision.ts';
import { batch, del, get, named, put, transaction } from '../partition.ts';
import { clear, imported, RestoredPartition, steps } from '../restored-partition.ts';

const { close, load, seal, commit, open } = steps;

describe('a restore in one partition', () => {
  test('imports values, content types and TTLs in the new generation', () => {
    const partition = new RestoredPartition();
    const record = { key: Buffer.from('a'), value: Buffer.from('1'), contentType: 'text/plain', ttlMs: 500 };
    expect(partition.run(1, close, load, { step: 'import', records: [record] }, seal, commit, open)).toBe(true);
    expect(partition.records.get('a')).toEqual({
      value: Buffer.from('1'),
      contentType: 'text/plain',
      generation: 5,
      revision: revisionOf(5, 3),
      expiresAt: 1500,
    });
    expect(partition.state).toMatchObject({ keys: 1, bytes: 2, expiring: 1 });
    expect(partition.restoreRecord).toEqual({ phase: 'open', attempt: 1, servedGeneration: 1, backupId: 'ab' });
    expect(partition.apply(put('b', '2')).result.type).toBe('put');
  });

  test.each([
    ['closed', [close]],
    ['loading', [close, load, imported('a')]],
    ['sealed', [close, load, imported('a'), seal]],
    ['committed', [close, load, imported('a'), seal, commit]],
  ])('refuses every client command while %s, and records nothing for retries or watchers', (_phase, before) => {
    const partition = new RestoredPartition();
    partition.run(1, ...before);
    for (const command of [put('b', '2'), del('a'), batch(get('a'), put('b', '2')), transaction(get('a'))]) {
      const { result, writes, kept } = partition.apply(command, { dedup: named('retry') });
      expect({ result, writes }).toEqual({ result: { type: 'restoring' }, writes: [] });
      expect(changesOf({ index: 9, body: encodeCommand(command) }, kept)).toEqual([]);
    }
  });

  test('shows watchers nothing of an import, and stores no change record for it', () => {
    const partition = new RestoredPartition();
    partition.run(1, close, load);
    const command = { type: 'restore', attempt: 1, ...imported('a') } as const;
    expect(partition.apply(command)).toMatchObject({ events: [], kept: undefined, state: { keys: 1 } });
    expect(changesOf({ index: 3, body: encodeCommand(command) }, undefined)).toEqual([]);
  });

  test('lets imported keys expire', () => {
    const partition = new RestoredPartition();
    partition.run(1, close, load, imported('a', 10));
    const expire = [{ key: Buffer.from('a'), version: { generation: 5, revision: revisionOf(5, 3) } }];
    expect(partition.apply({ type: 'sweep', expire, forget: [] }, { logTime: 2000 }).state.keys).toBe(0);
  });

  test('does not close a partition that holds a key, not even by a late delivery after it was deleted', () => {
    const partition = new RestoredPartition();
    partition.apply(put('a', '1'));
    expect([close, clear('a')].map((step) => partition.run(2, step))).toEqual([false, false]);
    expect(partition.apply(del('a')).result.type).toBe('deleted');
    expect([1, 2, 3].map((attempt) => partition.run(attempt, close))).toEqual([false, false, true]);
  });

  test('loads only in the requested generation, and never in one in which clients were served', () => {
    const partition = new RestoredPartition();
    partition.run(1, close);
    expect(partition.run(1, { step: 'load', generation: 6 })).toBe(false);
    partition.run(1, open);
    partition.run(2, close);
    expect(partition.run(2, load)).toBe(false);
  });

  test('accepts each step twice', () => {
    const twice = [close, clear('a'), load, imported('a'), seal, commit, open].flatMap((step) => [step, step]);
    expect(new RestoredPartition().run(1, ...twice)).toBe(true);
  });

  test.each([[[close, load, imported('a')]], [[close, load, imported('a'), seal]]])(
    'makes a later attempt delete the keys of an earlier one, and refuses the earlier one from then on',
    (first) => {
      const partition = new RestoredPartition();
      partition.run(1, ...first);
      expect(partition.run(2, close)).toBe(true);
      expect([load, open].map((step) => partition.run(2, step))).toEqual([false, false]);
      expect(partition.run(2, clear('a'), load, imported('b'))).toBe(true);
      for (const step of [close, clear('b'), load, imported('a'), seal, commit, open]) {
        expect(partition.run(1, step), step.step).toBe(false);
      }
      expect([...partition.records.keys()]).toEqual(['b']);
    },
  );

  test('takes no step of a later attempt before its close', () => {
    const partition = new RestoredPartition();
    partition.run(1, close, load);
    expect([imported('a'), seal].map((step) => partition.run(2, step))).toEqual([false, false]);
  });

  test.each([
    ['closed', [close], ['close', 'clear', 'load', 'open']],
    ['loading', [close, load], ['load', 'import', 'seal']],
    ['sealed', [close, load, seal], ['seal', 'commit', 'open']],
    ['committed', [close, load, seal, commit], ['commit', 'open']],
  ])('accepts only the steps of its phase while %s', (_phase, before, expected) => {
    const accepted = [close, clear('a'), load, imported('a'), seal, commit, open].filter((step) =>
      new RestoredPartition().run(1, ...before, step),
    );
    expect(accepted.map(({ step }) => step)).toEqual(expected);
  });

  test('cannot be taken over once it is committed', () => {
    const partition = new RestoredPartition();
    partition.run(1, close, load, seal, commit);
    expect(partition.run(2, close)).toBe(false);
  });

  test('of an empty backup stays open when its load is delivered again', () => {
    const partition = new RestoredPartition();
    partition.run(1, close, load, seal, commit, open);
    expect([partition.run(1, load), partition.restoreRecord.phase]).toEqual([false, 'open']);
  });

  test('gives the same result however late any of its steps is delivered again', () => {
    const all = [close, clear('a'), load, imported('a'), seal, commit, open];
    for (const [at, late] of all.entries()) {
      for (let after = at + 1; after <= all.length; after += 1) {
        const partition = new RestoredPartition();
        partition.run(1, ...all.slice(0, after));
        partition.run(1, late);
        expect(partition.run(1, ...all.slice(after))).toBe(true);
        expect(partition.value('a'), `${late.step} after ${after} steps`).toBe('restored');
        partition.apply(put('a', 'client'));
        partition.run(1, late);
        expect([partition.value('a'), partition.restoreRecord.phase]).toEqual(['client', 'open']);
      }
    }
  });
});

describe('the encoding', () => {
  const record = { key: Buffer.from('k'), value: Buffer.from('v'), contentType: 't', ttlMs: 2 };
  const golden: readonly [RestoreStep, string][] = [
    [{ step: 'inspect' }, '20 00 0000000000000103'],
    [close, '20 01 0000000000000103'],
    [clear('k'), '20 02 0000000000000103 0001 6b'],
    [load, '20 03 0000000000000103 00000005'],
    [{ step: 'import', records: [record] }, '20 04 0000000000000103 0001 6b 0000000000000002 0001 74 00000001 76'],
    [seal, '20 05 0000000000000103 6162'],
    [commit, '20 06 0000000000000103'],
    [open, '20 07 0000000000000103'],
  ];

  test.each(golden)('of step %# is fixed', (step, hex) => {
    const command = { type: 'restore', attempt: 259, ...step } as const;
    const body = encodeCommand(command);
    expect(body.toString('hex', commandHeaderBytes)).toBe(hex.replaceAll(' ', ''));
    expect(decodeCommand(body).command).toEqual(command);
  });

  test('of a corrupt step is rejected, or is exactly that of another step', async () => {
    const damage = fc.tuple(fc.constantFrom(...golden), fc.nat(), fc.nat(127), fc.nat(3));
    const property = fc.property(damage, ([[step], at, byte, cut]) => {
      const whole = encodeCommand({ type: 'restore', attempt: 259, ...step });
      whole[commandHeaderBytes + 1 + (at % (whole.length - commandHeaderBytes - 1))] = byte;
      const body = whole.subarray(0, whole.length - cut);
      let again: Buffer;
      try {
        again = encodeCommand(decodeCommand(body).command);
      } catch (error) {
        return error instanceof CommandFormatError;
      }
      return again.equals(body);
    });
    await fc.assert(property, { numRuns: 1000 });
  });

  test('of its results can be decoded', () => {
    const partition = new RestoredPartition();
    partition.run(1, close, load, imported('a'));
    for (const command of [{ type: 'restore', attempt: 1, ...seal } as const, put('a', '1')]) {
      const { result } = partition.apply(command);
      expect(decodeResult(encodeResult(result))).toEqual(result);
    }
  });
});
