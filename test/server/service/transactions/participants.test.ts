/** Only the home's log decides a transaction, so a participant keeps its intent until the home has responded. */
import { describe, expect, test } from 'vitest';
import type { KvOutcome, KvRequest } from '../../../../src/cluster/routing/requests.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { TransactionCoordinator } from '../../../../src/server/service/transactions/coordinator.ts';
import type { TransactionShare } from '../../../../src/server/service/transactions/shares.ts';
import { Partition, put } from '../../../core/kv/partition.ts';
import { applyTo, noLeader, p1, p2, scriptedPorts, stepOf, unknown } from '../scripted-ports.ts';

const p3 = 3 as PartitionId;

/** Receives a step such as `prepare 2`, and the function that applies it. */
type Intercept = (step: string, apply: () => KvOutcome) => KvOutcome;

function shareOf(partition: PartitionId, position: number): TransactionShare {
  const transaction = { type: 'transaction', compare: [], then: [put('k', 'v')], otherwise: [] } as const;
  return { partition, transaction, positions: { then: [position], otherwise: [] } };
}

/** Runs a transaction that writes `k` in its home and in two participants. */
async function commit(rounds: 2 | 3, intercept: Intercept) {
  const partitions = [new Partition(), new Partition(), new Partition()] as const;
  const [home, , last] = partitions;
  const network = { intercept };
  const execute = (request: KvRequest): KvOutcome => {
    const partition = 'partition' in request ? request.partition : p1;
    const apply = () => applyTo(partitions[partition - 1]!, request);
    return network.intercept(`${stepOf(request)} ${partition}`, apply);
  };
  home.apply(put('other', ''));
  // The participants prepare at different revisions.
  last.apply(put('other', ''));
  const id = { home: p1, revision: home.records.get('other')!.revision, serial: 1 };
  const ports = scriptedPorts(execute, {
    issueTransactionId: () => (rounds === 2 ? { id, logTime: 1000 } : undefined),
  });
  const coordinator = new TransactionCoordinator(ports);
  const shares = [shareOf(p1, 0), shareOf(p2, 1), shareOf(p3, 2)];
  const outcome = await coordinator.run({ shares, dedup: undefined, deadlineAt: ports.clock.monotonicMs() + 5000 });
  await ports.clock.advance(1000);
  return {
    outcome,
    network,
    values: () => partitions.map((partition) => partition.value('k')),
    /** As a participant's leader does once its intent is overdue. */
    resolveIntents: async (): Promise<void> => {
      for (const partition of [p2, p3]) {
        for (const record of partitions[partition - 1]!.transactions.records())
          await coordinator.resolver.resolve(partition, record);
      }
    },
  };
}

const applyAll: Intercept = (_, apply) => apply();

describe.each([
  [3, 'decide 1'],
  [2, 'commit 1'],
] as const)('in %i rounds', (rounds, decision) => {
  /** The decision is applied, but its response is lost, and the home responds no more. */
  const loseHome: Intercept = (step, apply) => {
    if (step === 'abort 1' || step === 'fence 1') return noLeader;
    const outcome = apply();
    return step === decision ? unknown : outcome;
  };

  test('a coordinator that cannot ask the home about its decision releases no participant', async () => {
    const { outcome, network, values, resolveIntents } = await commit(rounds, loseHome);
    expect(outcome).toEqual(unknown);
    network.intercept = applyAll;
    await resolveIntents();
    expect(values()).toEqual(['v', 'v', 'v']);
  });

  test('a participant keeps its overdue intent while the home does not respond', async () => {
    const { network, values, resolveIntents } = await commit(rounds, loseHome);
    await resolveIntents();
    expect(values()).toEqual(['v', undefined, undefined]);
    network.intercept = applyAll;
    await resolveIntents();
    expect(values()).toEqual(['v', 'v', 'v']);
  });

  test('a decision whose second delivery responds is finished in the participants', async () => {
    const { values } = await commit(rounds, (step, apply) => {
      if (step === decision) apply();
      return apply();
    });
    expect(values()).toEqual(['v', 'v', 'v']);
  });

  test('a decision that is still in progress releases no participant', async () => {
    const { values } = await commit(rounds, (step, apply) => {
      const outcome = apply();
      return step === decision ? { type: 'in_progress', partition: p1, detail: 'it is not committed yet' } : outcome;
    });
    expect(values()).toEqual(['v', 'v', 'v']);
  });

  test.each([
    ['finish 2', unknown],
    ['finish 3', unknown],
    ['finish 3', noLeader],
  ])('the home remembers its decision until every participant has confirmed: %s fails (%#)', async (lost, failure) => {
    const loseFinish: Intercept = (step, apply) => (step === lost ? failure : apply());
    const { network, values, resolveIntents } = await commit(rounds, loseFinish);
    network.intercept = applyAll;
    await resolveIntents();
    expect(values()).toEqual(['v', 'v', 'v']);
  });
});

test("a comparison that fails in the home selects a participant's `otherwise`, although the home has none", async () => {
  const [home, participant] = [new Partition(), new Partition()];
  const ports = scriptedPorts((request) =>
    applyTo('partition' in request && request.partition === p2 ? participant : home, request),
  );
  const compare = [{ key: Buffer.from('k'), exists: true, revision: undefined, version: undefined, value: undefined }];
  const empty = { type: 'transaction', compare: [], then: [], otherwise: [] } as const;
  const shares = [
    { partition: p1, transaction: { ...empty, compare }, positions: { then: [], otherwise: [] } },
    { partition: p2, transaction: { ...empty, otherwise: [put('k', 'v')] }, positions: { then: [], otherwise: [0] } },
  ];
  await new TransactionCoordinator(ports).run({
    shares,
    dedup: undefined,
    deadlineAt: ports.clock.monotonicMs() + 5000,
  });
  await ports.clock.advance(1000);
  expect(participant.value('k')).toBe('v');
});
