/** Stories for the seeded bugs in transactions. Each sends the steps to put x at the home and y at a participant. */
import type { KvOutcome } from '../../src/cluster/routing/requests.ts';
import type { PutOperation } from '../../src/core/kv/commands/put.ts';
import type { Decision, TransactionId } from '../../src/core/kv/intents.ts';
import type { KvBackend } from '../../src/server/service/backend.ts';
import { RequestMemory } from '../../src/server/service/memory-budget.ts';
import { Resolver } from '../../src/server/service/transactions/resolver.ts';
import { prefixQuery } from '../tools/simulator/workload/client.ts';
import { clientContext } from '../tools/simulator/workload/context.ts';
import { Partition, put } from '../core/kv/partition.ts';
import {
  cutAt,
  incrementSince,
  keyIn,
  lettersOf,
  startBackup,
  started,
  twoLeaders,
} from '../server/node/backup-world.ts';
import { Listener } from '../server/node/listener.ts';
import { Client } from '../server/node/transaction-world.ts';
import type { Nodes } from '../server/node/world.ts';
import type { Story } from './story.ts';

interface Prepared {
  readonly nodes: Nodes;
  readonly id: TransactionId;
  readonly decision: Decision;
  /** Returns the type of the result. */
  readonly decide: () => Promise<string>;
}

/** By default, the participant's intent is overdue long before the home's. */
async function prepared(participantTimeoutMs = 1000): Promise<Prepared> {
  const nodes = await twoLeaders();
  const send = async (...step: Parameters<Resolver['send']>) => {
    const outcome = await done(nodes, resolverOf(nodes).send(...step));
    if (outcome.type !== 'done') throw new Error(`the step failed: ${outcome.type}`);
    return outcome.result;
  };
  const prepare = async (partition: number, name: string, revision: number, timeoutMs: number): Promise<number> => {
    const then = [put(keyIn(nodes, partition, name), 'new')];
    const share = { type: 'transaction', compare: [], then, otherwise: [] } as const;
    const options = { timeoutMs, readBytesMax: 100, waits: true, failsEarly: false, request: undefined };
    const result = await send(partition, { step: 'prepare', id: { home: 1, revision }, share, ...options });
    if (result.type !== 'prepared') throw new Error(`the prepare failed: ${result.type}`);
    return result.revision;
  };
  const id = { home: 1, revision: await prepare(1, 'x', 0, 10_000) };
  const participants = [{ partition: 2, revision: await prepare(2, 'y', id.revision, participantTimeoutMs) }];
  const decision = { branch: 'then', participants } as const;
  const result = { type: 'transaction', succeeded: true, results: [] } as const;
  return { nodes, id, decision, decide: async () => (await send(1, { step: 'decide', id, decision, result })).type };
}

/** Prepares a participant's share on the state machine alone. The returned function finishes it. */
function preparedPut(partition: Partition, operation: PutOperation): () => void {
  const id = { home: 2, revision: 1 };
  const share = { type: 'transaction', compare: [], then: [operation], otherwise: [] } as const;
  const options = { timeoutMs: 1000, readBytesMax: 100, waits: true, failsEarly: false, request: undefined };
  const { appliedIndex: revision } = partition.apply({
    type: 'two_phase',
    step: 'prepare',
    id,
    share,
    ...options,
  }).state;
  return () => void partition.apply({ type: 'two_phase', step: 'finish', id, revision, branch: 'then' });
}

function resolverOf(nodes: Nodes, intercept?: KvBackend['execute']): Resolver {
  const ports = nodes.node('n1').servicePorts()!;
  return new Resolver(intercept === undefined ? ports : { ...ports, backend: { execute: intercept } as KvBackend });
}

async function done<T>(nodes: Nodes, work: Promise<T>): Promise<T> {
  return (await nodes.done(started(nodes, 'n1', work), 60_000)).outcome;
}

async function readY(nodes: Nodes): Promise<string> {
  const request = { type: 'read', key: Buffer.from(keyIn(nodes, 2, 'y')) } as const;
  const options = { route: 'forward', hops: 0, deadlineAt: nodes.now() + 8000 } as const;
  const outcome = await done(nodes, nodes.node('n2').execute(request, options));
  if (outcome.type !== 'value') return outcome.type;
  return outcome.record === undefined ? 'absent' : Buffer.from(outcome.record.value).toString();
}

async function readAfterDecision(): Promise<string> {
  const { nodes, decide } = await prepared();
  await decide();
  return readY(nodes);
}

export const stories: readonly Story[] = [
  {
    bug: 'abort-alone',
    title: 'the coordinator dies after the decision, and the participant times out',
    run: readAfterDecision,
    without: 'new',
    planted: 'absent',
  },
  {
    bug: 'read-past-lock',
    title: 'a key is read between the decision and the finish',
    run: readAfterDecision,
    without: 'new',
    planted: 'absent',
  },
  {
    bug: 'decide-without-record',
    title: 'the decision arrives after the participant has had the transaction aborted',
    async run() {
      const { nodes, decide } = await prepared();
      return [await readY(nodes), await decide()];
    },
    without: ['absent', 'settled'],
    planted: ['absent', 'transaction'],
  },
  {
    bug: 'late-commit',
    title: 'the commit arrives after the participant has had the transaction fenced',
    async run() {
      const nodes = await twoLeaders();
      const client = new Client(nodes);
      const keys = [keyIn(nodes, 1, 'x'), keyIn(nodes, 2, 'y')];
      const resume = client.hold('commit 1');
      const running = client.txn({ then: keys.map((key) => put(key, 'new')) }, undefined, 20_000);
      await nodes.until(() => client.steps.includes('commit 1'));
      await readY(nodes);
      resume();
      await client.done(running);
      return client.values(keys);
    },
    without: ['new', 'new'],
    planted: ['new', undefined],
  },
  {
    bug: 'forget-early',
    title: 'the finish does not reach the participant, which later asks the home',
    async run() {
      const { nodes, id, decision, decide } = await prepared();
      await decide();
      const lossy = resolverOf(nodes, (request, options) =>
        'partition' in request && request.partition === 2
          ? Promise.resolve<KvOutcome>({ type: 'shutting_down' })
          : nodes.node('n1').execute(request, options),
      );
      await done(nodes, lossy.finish(id, decision));
      return readY(nodes);
    },
    without: 'new',
    planted: 'absent',
  },
  {
    bug: 'cut-ignores-commits',
    title: 'a backup is cut between the decision and the finish',
    async run() {
      const { nodes, decide } = await prepared();
      await decide();
      return lettersOf(nodes, startBackup(nodes, 'n3'));
    },
    without: 'xy',
    planted: 'x',
  },
  {
    bug: 'increment-omits-shares',
    title: 'an increment is cut between the decision and the finish',
    async run() {
      const { nodes, decide } = await prepared();
      const base = await cutAt(nodes, 'n3');
      await decide();
      return incrementSince(nodes, base);
    },
    without: 'x=new y=new',
    planted: 'restores y as absent, but it is {"value":"new","contentType":"text/plain","ttlMs":0}',
  },
  {
    bug: 'scan-past-lock',
    title: 'a range is scanned between the decision and the finish',
    async run() {
      const { nodes, decide } = await prepared();
      await decide();
      const kv = nodes.node('n2').kv()!;
      const request = { query: prefixQuery(Buffer.from('y')), limit: undefined };
      const page = await done(nodes, kv.scanPage(request, clientContext(8000), new RequestMemory(kv.memory)));
      return page.type === 'page' ? page.items.length : page.type;
    },
    without: 1,
    planted: 0,
  },
  {
    bug: 'watch-waits-for-all-intents',
    title: 'another key is watched while the coordinator stalls',
    async run() {
      const { nodes } = await prepared(10_000);
      return new Listener(nodes, { type: 'key', bytes: Buffer.from(keyIn(nodes, 2, 'z')) }).watch('n3');
    },
    without: 'watching',
    planted: 'failed',
  },
  {
    bug: 'finish-drops-ttl',
    title: 'a participant finishes a put with a TTL',
    run() {
      const partition = new Partition();
      preparedPut(partition, put('k', 'v', { ttlMs: 500 }))();
      return partition.records.get('k')?.expiresAt;
    },
    without: 1500,
    planted: 0,
  },
  {
    bug: 'finish-keeps-orphans',
    title: 'the lease of a put ends between the prepare and the finish',
    run() {
      const partition = new Partition();
      const lease = { home: 1, revision: 1 };
      partition.apply({ type: 'lease', step: 'grant', home: 1, ttlMs: 1000, owner: '' });
      const finish = preparedPut(partition, put('k', 'v', { lease }));
      partition.apply({ type: 'lease', step: 'end', ids: [lease], owner: undefined });
      finish();
      return partition.value('k');
    },
    without: undefined,
    planted: 'v',
  },
];
