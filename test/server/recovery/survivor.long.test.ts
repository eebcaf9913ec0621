/** Surveying and recovering a stopped node's directory, including crashes along the way. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { decodeMapChange, givenUpNonce, baseStartCount } from '../../../src/cluster/map/records.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { encodeConfiguration } from '../../../src/core/raft/configuration.ts';
import { EntryKind, type Entry, type LogIndex, type ReplicaId, type Term } from '../../../src/core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { decide, type ClusterRecoveryPlan } from '../../../src/server/recovery/decide.ts';
import { transactionLines } from '../../../src/cli/recover/lines.ts';
import { decodeSurvey, encodeSurvey } from '../../../src/server/recovery/survey-file.ts';
import { openSurvivor, type Survivor } from '../../../src/server/recovery/survivor.ts';
import type { LogStoreName } from '../../../src/storage/database.ts';
import { openIdentity, type OpenIdentity } from '../../../src/storage/directory/identity.ts';
import { openQuarantineStore } from '../../../src/storage/directory/quarantine-store.ts';
import { openLevelStorage } from '../../../src/storage/level-storage.ts';
import {
  appendAudit,
  auditFile,
  readAudit,
  unfinishedRecovery,
} from '../../../src/storage/directory/recovery-audit.ts';
import { writeQuarantineMarker } from '../../../src/storage/directory/quarantine-directory.ts';
import { put as putCommand, transaction } from '../../core/kv/partition.ts';
import { append, entries, hardState, logWrite, put, settled, stateOf } from '../../storage/building.ts';
import { testConfig } from '../../storage/config.ts';
import { logStoreIn, temporaryDirectory } from '../../storage/directories.ts';
import { splitSurvey } from './split-surveys.ts';
import { founded, founding, members, names } from './surveys.ts';
import { systemHas } from '../../system.ts';

const n1 = 'n1' as NodeId;
const lost = names.filter((nodeId) => nodeId !== n1);
/** The partitions with an initial replica on n1, possibly including the metadata group. */
const held = [founded.metadata, ...founded.partitions].filter(({ replicas }) => replicas.some((r) => r.nodeId === n1));
const [first, second] = held.filter(({ id }) => id > 0).map(({ id }) => id) as [PartitionId, PartitionId];
const changed = members({ voters: { [ownId(second)]: 'n1', 9: 'n2', 10: 'n5' } });

function ownId(partition: PartitionId): number {
  return founded.partition(partition)!.replicas.find(({ nodeId }) => nodeId === n1)!.replicaId;
}

let directory: string;
beforeEach(async () => {
  directory = path.join(temporaryDirectory(), 'n1');
  await foundedNode();
});
afterEach(() => fs.rmSync(path.dirname(directory), { recursive: true }));

const opened: { close(): Promise<void> }[] = [];
afterEach(async () => {
  for (const one of opened.splice(0)) await one.close().catch(() => undefined);
});

function identityOf(logStore: LogStoreName = 'wal'): Promise<OpenIdentity> {
  return openIdentity({ directory, nodeId: n1, clusterName: 'dev', logStore });
}

function onFailure(error: unknown): never {
  throw error;
}

/**
 * A member of a five-node cluster that has met n2. Its first partition has applied three of five entries, and its
 * second has a pending membership change.
 */
async function foundedNode(logStore: LogStoreName = 'wal'): Promise<void> {
  const identity = await identityOf(logStore);
  identity.saveFormation({ phase: 'formed', clusterId: 'c'.repeat(32), founding });
  identity.savePeer('n2' as NodeId, { startCount: 3, nonce: 'a' });
  const storage = await openLevelStorage({ directory, config: testConfig, startCount: 1, onFailure });
  for (const { id } of held) {
    await append(storage, logWrite(id, { hardState: hardState(3, 2), entries: entries(1, 5, 3) }));
  }
  storage.stageState(first, [put('a', 'one')], stateOf({ a: 'one' }, 3, 3));
  const body = encodeConfiguration(changed);
  const change: Entry = { index: 6 as LogIndex, term: 3 as Term, kind: EntryKind.configuration, body };
  await append(storage, logWrite(second, { entries: [change] }));
  await settled(storage);
  await storage.close();
  await identity.close();
}

async function open(): Promise<Survivor> {
  const found = await openSurvivor(directory);
  if (found.type === 'refused') throw new Error(found.problem);
  opened.push(found.survivor);
  return found.survivor;
}

/** What the identity has recorded about the lost nodes. */
async function givenUp(): Promise<unknown[]> {
  const identity = await identityOf();
  const found = lost.map((nodeId) => identity.peer(nodeId));
  await identity.close();
  return found;
}

function decisionOf(survivor: Survivor): ClusterRecoveryPlan {
  const decided = decide([survivor.survey], lost);
  if (decided.type === 'refused') throw new Error(decided.problems.join('; '));
  return decided;
}

test('unfinished transactions are in the plan file, and the decision lists them with a warning', async () => {
  const storage = await openLevelStorage({ directory, config: testConfig, startCount: 1, onFailure });
  const timed = { id: { home: 1, revision: 7 }, at: 1, timeoutMs: 1, revision: 4, generation: 1 };
  const record = { type: 'intent', ...timed, keys: [Buffer.from('k\x1b[2J')], share: Buffer.alloc(0) } as const;
  const writes = [
    { type: 'slot_count', count: 2 },
    { type: 'transaction', slot: 1, record },
  ] as const;
  storage.stageState(first, writes, stateOf({ a: 'one' }, 4, 3));
  await settled(storage);
  await storage.close();
  const survivor = await open();
  expect(decodeSurvey(encodeSurvey(survivor.survey))?.replicas).toEqual(survivor.survey.replicas);
  const [warning, , row] = transactionLines(decisionOf(survivor));
  expect(warning).toContain('HALF APPLIED');
  expect(row?.split(/ +/)).toEqual(['1-7', String(first), 'prepared', 'k\\u001b[2J']);
});

test('a survey has the log ends, the members and what the node knows of its peers', async () => {
  const { survey } = await open();
  expect(survey).toMatchObject({
    nodeId: 'n1',
    clusterName: 'dev',
    seen: [{ nodeId: 'n2', stay: 0 }],
    dead: [],
  });
  expect(survey.replicas.map(({ partition }) => partition)).toEqual(held.map(({ id }) => id));
  const [one, other] = [first, second].map((id) => survey.replicas.find(({ partition }) => partition === id)!);
  expect(one).toMatchObject({ currentTerm: 3, lastIndex: 5, lastTerm: 3, appliedIndex: 3, keys: 1, votes: true });
  expect([...one!.configuration.hosts.values()]).toEqual(
    founded.partition(first)!.replicas.map(({ nodeId }) => nodeId),
  );
  expect(other).toMatchObject({ lastIndex: 6, configuration: changed });
});

test('a survey has the outcomes of all splits at the end of the metadata log', async () => {
  const { record } = splitSurvey('n1', { phase: 'prune' }).map.splits![0]!;
  const outcomes = [7, 8].map((child, at): Entry => {
    const body = encodeCommand(transaction(putCommand(`split/${child}`, JSON.stringify({ ...record, child }))));
    return { index: (6 + at) as LogIndex, term: 3 as Term, kind: EntryKind.command, body };
  });
  const storage = await openLevelStorage({ directory, config: testConfig, startCount: 1, onFailure });
  await append(storage, logWrite(founded.metadata.id, { entries: outcomes }));
  await storage.close();
  const [metadata] = (await open()).survey.replicas;
  expect(metadata?.splitOutcomes).toMatchObject([{ child: 7 }, { child: 8 }]);
});

test('a directory with its log in LevelDB is recovered, and keeps that store', async () => {
  fs.rmSync(directory, { recursive: true });
  await foundedNode('leveldb');
  const survivor = await open();
  expect(survivor.survey.replicas.find(({ partition }) => partition === first)).toMatchObject({ lastIndex: 5 });
  await survivor.recover(decisionOf(survivor), 'typed');
  expect(readAudit(directory).map(({ event }) => event)).toEqual(['begun', 'done']);
  expect(logStoreIn(directory)).toBe('leveldb');
});

test('a user without a name, as in a container, recovers, and the audit has the user id', async () => {
  const userInfo = vi.spyOn(os, 'userInfo').mockImplementation(() => {
    throw new Error('uv_os_get_passwd returned ENOENT');
  });
  onTestFinished(() => userInfo.mockRestore());
  const survivor = await open();
  await survivor.recover(decisionOf(survivor), 'typed');
  expect(readAudit(directory)).toMatchObject([{ user: `uid ${process.geteuid!()}` }, { event: 'done' }]);
});

test('a directory that is empty, has no member or is in use is refused, the last with advice', async () => {
  const refused = async (where: string): Promise<string> => {
    const found = await openSurvivor(where);
    return found.type === 'refused' ? found.problem : 'opened';
  };
  expect(await refused(path.join(directory, 'none'))).toBe(`${path.join(directory, 'none')} contains no Flotilla data`);
  const fresh = path.join(path.dirname(directory), 'n9');
  await (await openIdentity({ directory: fresh, nodeId: 'n9' as NodeId, clusterName: 'dev' })).close();
  expect(await refused(fresh)).toBe(
    'n9 is not a cluster member yet; if its data was quarantined, run flotilla unquarantine first',
  );
  expect(await refused(fresh), 'nothing is held on to').toBe(
    'n9 is not a cluster member yet; if its data was quarantined, run flotilla unquarantine first',
  );
  writeQuarantineMarker(directory, { kind: 'damaged', reason: 'a record is not as it was written' });
  expect(await refused(directory)).toBe(`${directory} is marked for quarantine: a record is not as it was written`);
  opened.push(await identityOf());
  expect(await refused(directory)).toBe(
    `data directory ${directory} is in use by another process: stop the node first`,
  );
});

test('a quarantined replica is not used, even if all its records are present', async () => {
  openQuarantineStore(directory).put({
    partition: first,
    replicaId: ownId(first) as ReplicaId,
    reason: 'it differs',
    isGone: false,
  });
  const { survey } = await open();
  const surveyed = survey.replicas.map(({ partition }) => partition);
  expect(surveyed).not.toContain(first);
  expect(surveyed).toContain(second);
});

test('partitions are recovered, lost nodes are fenced, and the audit records it', async () => {
  const survivor = await open();
  const decision = decisionOf(survivor);
  expect(await survivor.recover(decision, 'typed')).toBe(auditFile(directory));
  await survivor.close();

  const [begun, done] = readAudit(directory);
  expect(begun).toMatchObject({
    event: 'begun',
    decision: decision.name,
    cluster: 'dev',
    node: 'n1',
    confirmed: 'typed',
    lost: lost.map((nodeId) => ({ nodeId, stay: 0 })),
  });
  expect(done).toMatchObject({ event: 'done', decision: decision.name });
  if (systemHas('POSIX file modes')) expect(fs.statSync(auditFile(directory)).mode & 0o777).toBe(0o600);

  const { survey } = await open();
  expect(survey.replicas.map(({ partition, replicaId }) => [partition, replicaId])).toEqual(
    decision.beginnings.map(({ partition, replicaId }) => [partition, replicaId]),
  );
  for (const { configuration, votes } of survey.replicas) {
    expect([[...configuration.hosts.values()], configuration.generation, votes]).toEqual([['n1'], 2, true]);
  }
  const after = survey.replicas.find(({ partition }) => partition === first);
  expect(after, 'behind its log, and what it had applied is untouched').toMatchObject({
    lastIndex: 6,
    appliedIndex: 3,
    keys: 1,
  });
  expect(survey.seen, 'of those given up, the stay that is over').toEqual(lost.map((nodeId) => ({ nodeId, stay: 0 })));
  expect(decide([survey], lost)).toMatchObject({ type: 'refused' });
});

test('lost nodes are fenced in the identity and removed from the map before the node starts', async () => {
  const survivor = await open();
  await survivor.recover(decisionOf(survivor), 'option');
  await survivor.close();
  const identity = await identityOf();
  opened.push(identity);
  expect(lost.map((nodeId) => identity.peer(nodeId))).toEqual(
    lost.map(() => ({ startCount: baseStartCount(1), nonce: givenUpNonce })),
  );
  const { nodes = [], partitions = [] } = decodeMapChange(identity.map()) ?? {};
  expect(nodes.map(({ record: { nodeId, standing } }) => [nodeId, standing])).toEqual(
    lost.map((nodeId) => [nodeId, 'removed']),
  );
  expect(partitions).toHaveLength(founded.partitions.length + 1);
});

test('a crash before the batch changes nothing, and the next run performs the whole recovery', async () => {
  const survivor = await open();
  const before = survivor.survey;
  await survivor.recover(decisionOf(survivor), 'typed');
  await survivor.close();
  // Simulates a first run that wrote only its `begun` audit record.
  const [begun] = readAudit(directory);
  fs.rmSync(directory, { recursive: true });
  await foundedNode();
  if (begun !== undefined) appendAudit(directory, begun);

  const again = await open();
  expect(again.survey).toEqual(before);
  expect(again.unfinished).toBeUndefined();
  await again.recover(decisionOf(again), 'typed');
  expect(readAudit(directory).map(({ event }) => event)).toEqual(['begun', 'begun', 'done']);
});

test('after a crash that follows the batch, the next run only has to fence the lost nodes', async () => {
  const identityFile = path.join(directory, 'identity.json');
  const identityBefore = fs.readFileSync(identityFile);
  const survivor = await open();
  await survivor.recover(decisionOf(survivor), 'typed');
  await survivor.close();
  // Simulates a crash before the identity and the last audit line were written.
  const counted = JSON.parse(fs.readFileSync(identityFile, 'utf8')) as object;
  fs.writeFileSync(identityFile, identityBefore);
  expect(counted).not.toEqual(JSON.parse(identityBefore.toString()));
  const [line] = fs.readFileSync(auditFile(directory), 'utf8').split('\n');
  fs.writeFileSync(auditFile(directory), `${line}\n{"event":"do`);
  expect(unfinishedRecovery(directory)).toBeDefined();

  // Counts a start, so that the start count is not below the one that wrote the batch.
  await (await identityOf()).close();
  const again = await open();
  expect(again.unfinished).toMatchObject({ event: 'begun' });
  again.finish(again.unfinished!);
  await again.close();
  expect(readAudit(directory).map(({ event }) => event)).toEqual(['begun', 'done']);
  const last = await open();
  expect(last.unfinished).toBeUndefined();
  await last.close();
  expect(await givenUp()).toEqual(lost.map(() => ({ startCount: baseStartCount(1), nonce: givenUpNonce })));
});

test('a recovery keeps the feature level', async () => {
  const before = await identityOf();
  before.saveLevels({ promised: 2, active: 2 });
  await before.close();
  const survivor = await open();
  await survivor.recover(decisionOf(survivor), 'typed');
  await survivor.close();
  const after = await identityOf();
  opened.push(after);
  expect(after.levels()).toEqual({ promised: 2, active: 2 });
});
