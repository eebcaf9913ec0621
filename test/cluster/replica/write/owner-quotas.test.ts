/** The parts of the leader's quota accounting that whole nodes cannot reach cheaply. */
import { expect, test } from 'vitest';
import { Quotas, Usage } from '../../../../src/cluster/scheduler/quotas.ts';
import { encodeCommand } from '../../../../src/core/kv/command.ts';
import { leaseRecordsMax } from '../../../../src/core/kv/leases.ts';
import { emptyMachineState } from '../../../../src/core/kv/machine.ts';
import type { RememberedAt, StateWrite } from '../../../../src/core/kv/types.ts';
import {
  OwnerQuotas,
  recordedBytesMax,
  type OwnerQuotasOptions,
} from '../../../../src/cluster/replica/write/owner-quotas.ts';
import { RecordCensus } from '../../../../src/cluster/replica/write/record-census.ts';
import { dedupFor } from '../../../../src/server/service/idempotency.ts';
import { put } from '../../../core/kv/partition.ts';

const operation = put('k', 'v');
const record = (owner: string, at: number): RememberedAt => ({ name: dedupFor(`${at}`, owner)(operation).name, at });
const forget = (place: RememberedAt): StateWrite => ({ type: 'forget', ...place });

function remember({ name, at }: RememberedAt, value = Buffer.alloc(0)): StateWrite {
  const stored = { value, contentType: '', revision: 1, generation: 1, expiresAt: 0 };
  return {
    type: 'remember',
    name,
    remembered: { at, digest: Buffer.alloc(16), result: { type: 'value', record: stored } },
  };
}

function leader(limitFactor = 1) {
  const leases = new Usage();
  const machineState = { ...emptyMachineState };
  const quotas = new OwnerQuotas({
    quotas: new Quotas(() => true),
    state: { remembered: () => undefined, lease: () => undefined, leaseCount: () => leases.total },
    limits: { idempotencyEntriesMax: 1_000_000, limitFactor },
    machineState: () => machineState,
    lastIndex: () => 7,
    leases: () => leases,
  } as unknown as OwnerQuotasOptions);
  return { leases, machineState, quotas, admit: (body: Buffer) => quotas.admit(body, () => undefined) };
}

test('the quota of leases grows with their limit', () => {
  const { leases, admit } = leader(12);
  const grant = encodeCommand({ type: 'lease', step: 'grant', home: 1, ttlMs: 1000, owner: 'ada' });
  leases.add('ada', 1_079_999);
  expect(admit(grant)).toBeTypeOf('function');
  expect(admit(grant)).toContain('has 1080000 leases');
});

test('a grant that timed out in the log keeps its reservation until its entry is applied', () => {
  const { leases, machineState, quotas, admit } = leader();
  const grant = encodeCommand({ type: 'lease', step: 'grant', home: 1, ttlMs: 1000, owner: 'ada' });
  leases.add('ada', 0.9 * leaseRecordsMax - 1);
  const answer = admit(grant);
  if (typeof answer === 'string') expect.unreachable(answer);
  answer({ type: 'unknown', detail: '' });
  expect(admit(grant)).toContain('has 90000 leases');
  expect(admit(encodeCommand({ type: 'lease', step: 'open', id: { home: 2, revision: 1 }, owner: 'ada' }))).toContain(
    'quota',
  );
  machineState.appliedIndex = 7;
  quotas.applied([]);
  expect(admit(grant)).toBeTypeOf('function');
});

test('the bytes of large records are capped for their token only, until they expire', () => {
  const { quotas, admit } = leader();
  const write = (owner: string) => admit(encodeCommand(operation, dedupFor('new', owner)(operation)));
  const value = Buffer.alloc(1024 * 1024);
  const records = Array.from({ length: recordedBytesMax / value.length }, (_, at) => record('ada', at));
  expect(write('ada')).toBeTypeOf('function');
  quotas.applied(records.map((one) => remember(one, value)));
  expect(write('ada')).toContain(`hold ${recordedBytesMax} bytes`);
  expect(write('bob')).toBeTypeOf('function');
  quotas.applied(records.slice(0, 2).map(forget));
  expect(write('ada')).toBeTypeOf('function');
});

test.each(['before', 'after'])('a census is exact if a page is read %s concurrent changes', async (when) => {
  let table = Array.from({ length: 2500 }, (_, at) => record(at % 2 === 0 ? 'ada' : 'bob', 2 * at));
  const census = new RecordCensus();
  let round = 0;
  const change = (): void => {
    round += 1;
    const removed = [0, 700, 1500, 2400].map((at) => table[at] as RememberedAt);
    const added = [1, 2501, 9001].map((at) => record('bob', at + 2 * round));
    table = [...table.filter((one) => !removed.includes(one)), ...added].sort((one, other) => one.at - other.at);
    for (const write of [...removed.map(forget), ...added.map((one) => remember(one))]) census.applied(write);
  };
  await census.count(
    ({ after, limit }) => {
      if (when === 'after') change();
      const page = table.filter(({ at }) => at > (after?.at ?? -1)).slice(0, limit);
      if (when === 'before') change();
      return Promise.resolve(page);
    },
    () => true,
  );
  change();
  const owned = table.filter(({ name }) => Buffer.from(name).includes('ada')).length;
  expect([census.usage?.of('ada'), census.usage?.total]).toEqual([owned, table.length]);
});
