/**
 * Checks State Machine Safety (paper 5.4.3, figure 3): at each index, all replicas apply the same changes and reach the
 * same state. Each step is compared with the first one seen at its index, so by induction equal applied indexes imply
 * equal states. The state with which a replica restarts is compared too.
 */
import { emptyMachineState } from '../../../../../src/core/kv/machine.ts';
import { rowWriteOf } from '../../../../../src/storage/system-tables/table-list.ts';
import type { MachineState, StateWrite, ValueRecord } from '../../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../../src/core/ports/ids.ts';
import { Violation } from '../../violation.ts';
import { isSameBytes, entryName } from './entries.ts';

interface AppliedStep {
  readonly writes: readonly StateWrite[];
  readonly machineState: MachineState;
  readonly firstBy: string;
}

const beforeFirst: AppliedStep = {
  writes: [],
  machineState: emptyMachineState,
  firstBy: 'everyone',
};

export class AppliedSteps {
  readonly #partition: PartitionId;
  /** By index. */
  readonly #steps: AppliedStep[] = [beforeFirst];

  constructor(partition: PartitionId) {
    this.#partition = partition;
  }

  applied(node: string, writes: readonly StateWrite[], machineState: MachineState): void {
    const step = this.#steps[machineState.appliedIndex];
    if (step === undefined) {
      this.#steps[machineState.appliedIndex] = { writes, machineState, firstBy: node };
      return;
    }
    if (!isSameWrites(step.writes, writes)) {
      const entry = entryName({ index: machineState.appliedIndex, term: machineState.appliedTerm });
      this.#fail(`entry ${entry} changed other keys or values on ${node} than on ${step.firstBy}`);
    }
    this.#compare(node, step, machineState);
  }

  /** Undefined if no replica has applied that index. */
  logTimeAfter(index: number): number | undefined {
    return this.#steps[index]?.machineState.logTime;
  }

  /** Checks a recovered or installed state against the first state seen at its applied index. */
  reached(node: string, machineState: MachineState, how: string): void {
    const step = this.#steps[machineState.appliedIndex];
    if (step === undefined) this.#fail(`${node} ${how} a state at ${machineState.appliedIndex}, never applied`);
    this.#compare(node, step, machineState);
  }

  #compare(node: string, { machineState: first, firstBy }: AppliedStep, machineState: MachineState): void {
    for (const field of ['appliedTerm', 'logTime', 'keys', 'bytes', 'expiring', 'remembered'] as const) {
      if (first[field] === machineState[field]) continue;
      const values = `${machineState[field]} on ${node} and ${first[field]} on ${firstBy}`;
      this.#fail(`after applying ${machineState.appliedIndex}, ${field} is ${values}`);
    }
  }

  #fail(message: string): never {
    throw new Violation('state machine safety', message, this.#partition);
  }
}

function isSameWrites(a: readonly StateWrite[], b: readonly StateWrite[]): boolean {
  if (a.length !== b.length) return false;
  for (let position = 0; position < a.length; position += 1) {
    if (!isSameWrite(a[position] as StateWrite, b[position] as StateWrite)) return false;
  }
  return true;
}

function isSameWrite(a: StateWrite, b: StateWrite): boolean {
  if (a.type === 'put') {
    if (b.type !== 'put' || a.expiresBefore !== b.expiresBefore) return false;
    return isSameBytes(a.key, b.key) && isSameRecord(a.record, b.record);
  }
  if (a.type === 'delete')
    return b.type === 'delete' && a.expiresBefore === b.expiresBefore && isSameBytes(a.key, b.key);
  if (b.type === 'put' || b.type === 'delete') return false;
  const [one, other] = [rowWriteOf(a), rowWriteOf(b)];
  if (a.type !== b.type || one.previousTime !== other.previousTime || !isSameBytes(one.name, other.name)) return false;
  return one.put && other.put ? isSameBytes(one.put.fields, other.put.fields) : one.put === other.put;
}

function isSameRecord(a: ValueRecord, b: ValueRecord): boolean {
  return (
    a.revision === b.revision &&
    a.generation === b.generation &&
    a.expiresAt === b.expiresAt &&
    a.contentType === b.contentType &&
    isSameBytes(a.value, b.value)
  );
}
