/** Only the home's log decides a transaction, so a participant keeps its intent until the home has responded. */
import { describe, expect, test } from 'vitest';
import type { KvOutcome, KvRequest } from '../../../../src/cluster/routing/requests.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { Coordinator } from '../../../../src/server/service/transactions/coordinator.ts';
import type { Share } from '../../../../src/server/service/transactions/shares.ts';
import { Partition, put } from '../../../core/kv/partition.ts';
import { applyTo, noLeader, p1, p2, scriptedPorts, stepOf, unknown } from '../scripted-ports.ts';

/** Receives a step such as `prepare 2`, and the function that applies it. */
type Intercept = (step: string, apply: () => KvOutcome) => KvOutcome;

function shareOf(partition: PartitionId, position: number): Share {
  const transaction = { type: 'transaction', compare: [], then: [put('k', 'v')], otherwise: [] } as const;
  return { partition, transaction, positions: { then: [position], otherwise: [] } };
}

/** Runs a transaction that writes `k` in its home and in one participant. */
async function commit(rounds: 2 | 3, intercept: Intercept) {
  const [home, participant] = [new Partition(), new Partition()];
  const network = { intercept };
  const execute = (request: KvRequest): KvOutcome => {
    const partition = 'partition' in request ? request.partition : p1;
    const apply = () => applyTo(partition === p1 ? home : participant, request);
    return network.intercept(`${stepOf(request)} ${partition}`, apply);
  };
  home.apply(put('other', ''));
  const id = { home: p1, revision: home.records.get('other')!.revision, serial: 1 };
  const ports = scriptedPorts(execute, {
    issueTransactionId: () => (rounds === 2 ? { id, logTime: 1000 } : undefined),
  });
  const coordinator = new Coordinator(ports);
  const shares = [shareOf(p1, 0), shareOf(p2, 1)];
  const outcome = await coordinator.run({ shares, dedup: undefined, deadlineAt: ports.clock.monotonicMs() + 5000 });
  await ports.clock.advance(1000);
  return {
    outcome,
    network,
    values: () => [home.value('k'), participant.value('k')],
    /** As the participant's leader does once its intent is overdue. */
    resolveIntents: async (): Promise<void> => {
      for (const record of participant.transactions.records()) await coordinator.resolver.resolve(p2, record);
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
    expect(values()).toEqual(['v', 'v']);
  });

  test('a participant keeps its overdue intent while the home does not respond', async () => {
    const { network, values, resolveIntents } = await commit(rounds, loseHome);
    await resolveIntents();
    expect(values()).toEqual(['v', undefined]);
    network.intercept = applyAll;
    await resolveIntents();
    expect(values()).toEqual(['v', 'v']);
  });

  test('a decision whose second delivery responds is finished in the participant', async () => {
    const { values } = await commit(rounds, (step, apply) => {
      if (step === decision) apply();
      return apply();
    });
    expect(values()).toEqual(['v', 'v']);
  });

  test('the home remembers its decision until the participant has confirmed its finish', async () => {
    const loseFinish: Intercept = (step, apply) => (step === 'finish 2' ? unknown : apply());
    const { network, values, resolveIntents } = await commit(rounds, loseFinish);
    network.intercept = applyAll;
    await resolveIntents();
    expect(values()).toEqual(['v', 'v']);
  });
});
