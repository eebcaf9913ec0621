/** The order of a restore's steps, on the state machines of two partitions. The first is the coordinator. */
import { expect, test } from 'vitest';
import type { BackupHeader } from '../../../../src/api/backup/format.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { anonymous } from '../../../../src/server/service/access.ts';
import { refusal } from '../../../../src/server/service/refusal.ts';
import type { RestoreBackend } from '../../../../src/server/service/restore/backend.ts';
import {
  RestoreService,
  type RestoreRequest,
  type RestoreServicePorts,
} from '../../../../src/server/service/restore/restore-service.ts';
import { settle } from '../../../cluster/virtual-clock.ts';
import { Partition, put } from '../../../core/kv/partition.ts';
import { noLeader, p1, p2, scriptedPorts } from '../scripted-ports.ts';

const header = { id: 'a'.repeat(32), generation: 3 } as BackupHeader;

class Target {
  /** The steps that were applied, such as `close 1`, and `read` for the request for the file. */
  readonly steps: string[] = [];
  readonly partitions = [p1, p2];
  readonly #states = new Map<PartitionId, Partition>();
  readonly generations = new Map<PartitionId, number>();
  readonly #held = new Map<string, Promise<void>>();
  readonly service = new RestoreService({
    backend: this.#backend(),
    kv: scriptedPorts(() => noLeader, { partitions: () => [...this.partitions] }),
    auth: {
      planRestore: () => Promise.resolve({}),
      restoreCredentials: () => {
        this.steps.push('credentials');
        return Promise.resolve({ ended: [], merged: { tokens: [] } });
      },
    },
    access: { check: () => undefined, actorOf: () => ({}) },
    audit: { change: () => undefined },
  } as unknown as RestoreServicePorts);

  /** Starts to restore a file with two keys, and lets it run until `step` is sent. It goes on when `resume` is called. */
  async restoreUntil(step: string) {
    let release!: () => void;
    this.#held.set(step, new Promise((resolve) => (release = resolve)));
    const read: RestoreRequest['read'] = async ({ onHeader, onRecords }) => {
      this.steps.push('read');
      await onHeader?.(header);
      await onRecords?.([put('a', 'v'), put('b', 'v')]);
      const largest = { keyBytes: 0, valueBytes: 0, contentTypeBytes: 0 };
      return { header, keys: 2, bytes: 0, leasedKeys: 0, sha256: '', largest };
    };
    const request = { read, generation: undefined, credentials: false, pauseTtls: false, isWanted: () => true };
    const restoring = this.service.restore(anonymous, request);
    await settle();
    this.#held.clear();
    const resume = () => {
      release();
      return restoring;
    };
    return { resume };
  }

  state(partition: PartitionId): Partition {
    const state = this.#states.get(partition) ?? new Partition();
    this.#states.set(partition, state);
    return state;
  }

  keys(): string[] {
    return [...this.#states.values()].flatMap(({ records }) => [...records.keys()]);
  }

  phases(): string[] {
    return Array.from(this.#states.values(), ({ restoreRecord }) => restoreRecord.phase);
  }

  #backend(): RestoreBackend {
    return {
      step: async (partition, command) => {
        const step = `${command.step} ${partition}`;
        await this.#held.get(step);
        this.steps.push(step);
        const { result } = this.state(partition).apply(command, { generation: this.generations.get(partition) ?? 1 });
        return result as Awaited<ReturnType<RestoreBackend['step']>>;
      },
      raiseGeneration: (generation, { partition }) => {
        this.generations.set(partition, generation);
        return Promise.resolve({ type: 'done' });
      },
      recordGeneration: async () => {
        await this.#held.get('record the generation');
        return { type: 'done' };
      },
      leftovers: (from, { partition }) => {
        const all = Array.from(this.state(partition).records.keys(), (key) => Buffer.from(key));
        const keys = all.filter((key) => key.compare(from) >= 0);
        return Promise.resolve({ type: 'keys', keys: keys.slice(0, 1), more: keys.length > 1 });
      },
    };
  }
}

test.each([
  ['asks for its file only once it has its number', 'inspect 1', 'read'],
  ['closes the coordinator first', 'close 1', 'close 2'],
  ['loads only after all partitions are closed', 'close 2', 'load 1'],
  ['loads only after the map has its generation', 'record the generation', 'load 1'],
  ['seals only after the last import is acknowledged', 'import 1', 'seal 1'],
  ['commits only after all partitions are sealed', 'seal 2', 'commit 1'],
  ['opens a partition only after the commit', 'commit 1', 'open 2'],
  ['opens the coordinator last', 'open 2', 'open 1'],
])('a restore %s', async (_, earlier, later) => {
  const target = new Target();
  const { resume } = await target.restoreUntil(earlier);
  expect(target.steps).not.toContain(later);
  expect(await resume()).toMatchObject({ backupId: header.id, generation: 4 });
  expect(target.steps).toContain(later);
  expect(target.keys()).toEqual(['a', 'b']);
});

test.each(['close 1', 'close 2', 'load 2', 'seal 2', 'commit 1'])(
  'a restore that is aborted while "%s" is on its way fails, and leaves the partitions open and empty',
  async (step) => {
    const target = new Target();
    const { resume } = await target.restoreUntil(step);
    await target.service.abort(anonymous);
    expect(await resume()).toMatchObject({
      code: 'change_refused',
      detail: expect.stringContaining('taken over') as string,
    });
    expect([target.phases(), target.keys()]).toEqual([['open', 'open'], []]);
  },
);

test("a restore gives up if a client writes before a partition is closed, and keeps the client's key", async () => {
  const target = new Target();
  const { resume } = await target.restoreUntil('close 2');
  target.state(p2).apply(put('written', 'v'));
  expect(await resume()).toMatchObject({
    code: 'change_refused',
    detail: expect.stringContaining('not empty') as string,
  });
  expect([target.phases(), target.keys()]).toEqual([['open', 'open'], ['written']]);
});

test('a restore gives up if a partition is split before it is closed, because the child would stay open', async () => {
  const target = new Target();
  const { resume } = await target.restoreUntil('close 2');
  target.partitions.push(3 as PartitionId);
  expect(await resume()).toMatchObject({
    code: 'change_refused',
    detail: expect.stringContaining('was split') as string,
  });
  expect(target.phases()).toEqual(['open', 'open', 'open']);
});

test.each([
  ['close 3', 'load 1'],
  ['seal 3', 'commit 1'],
  ['open 3', 'open 1'],
])('with three partitions, a restore waits for "%s" before "%s"', async (earlier, later) => {
  const target = new Target();
  target.partitions.push(3 as PartitionId);
  const { resume } = await target.restoreUntil(earlier);
  expect(target.steps).not.toContain(later);
  await resume();
  expect(target.phases()).toEqual(['open', 'open', 'open']);
});

test.each([p1, p2])('a restore continues above the generation of partition %i', async (partition) => {
  const target = new Target();
  target.generations.set(partition, 8);
  const { resume } = await target.restoreUntil('commit 1');
  expect(await resume()).toMatchObject({ generation: 9 });
});

test('a restore continues above a generation that a partition reaches just before it is closed', async () => {
  const target = new Target();
  const { resume } = await target.restoreUntil('close 2');
  target.generations.set(p2, 8);
  expect(await resume()).toMatchObject({ generation: 9 });
});

test('the roles and tokens of a file that is not intact are not restored, with or without its keys', async () => {
  const { service, steps } = new Target();
  const corrupt = refusal('invalid_backup', 'The checksum is wrong.');
  const read: RestoreRequest['read'] = async ({ onHeader }) => {
    await onHeader?.({ ...header, credentials: { roles: [], tokens: [] } });
    return corrupt;
  };
  const request = { read, generation: undefined, credentials: true, pauseTtls: false, isWanted: () => true };
  expect(await service.restore(anonymous, request)).toMatchObject({ code: 'invalid_backup' });
  expect(await service.restoreCredentials(anonymous, read)).toEqual(corrupt);
  expect(steps).not.toContain('credentials');
});

test.each([
  [undefined, { generation: 4, keys: 1, expiredKeys: 1 }],
  [9, { code: 'change_refused' }],
])('a restore that finishes a committed one, and asks for generation %s, reports %j', async (generation, expected) => {
  const target = new Target();
  const { resume } = await target.restoreUntil('open 2');
  const read: RestoreRequest['read'] = async ({ onHeader, onRecords }) => {
    await onHeader?.({ ...header, createdAt: '1960-01-01T00:00:00Z' });
    await onRecords?.([put('a', 'v'), { ...put('b', 'v'), ttlMs: 1000 }]);
    const largest = { keyBytes: 0, valueBytes: 0, contentTypeBytes: 0 };
    return { header, keys: 2, bytes: 4, leasedKeys: 0, sha256: '', largest };
  };
  const request = { read, generation, credentials: false, pauseTtls: false, isWanted: () => true };
  expect(await target.service.restore(anonymous, request)).toMatchObject(expected);
  await resume();
});

test('an abort takes its number only after an earlier restore at that node has one', async () => {
  const target = new Target();
  const { resume } = await target.restoreUntil('inspect 1');
  const aborting = target.service.abort(anonymous);
  await settle();
  expect(target.steps).toEqual([]);
  await Promise.all([resume(), aborting]);
});
