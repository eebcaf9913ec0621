/**
 * Lets a fault see each step of a request, and hold it, refuse it or lose its response. A step is a call from a peer, or
 * a request that the service layer gives to the router.
 */
import { asBuffer } from '../../../../src/base/bytes.ts';
import { fieldsOf } from '../../../../src/base/shapes.ts';
import type { KvOutcome, KvRequest, RequestOptions } from '../../../../src/cluster/routing/requests.ts';
import { decodeCommand } from '../../../../src/core/kv/command.ts';
import { congestionReasons } from '../../../../src/core/ports/failure-reasons.ts';
import type { PartitionId, NodeId } from '../../../../src/core/ports/ids.ts';
import type { TransportHandlers } from '../../../../src/core/ports/transport.ts';
import { isPartitionId } from '../../../../src/network/rpc/shapes.ts';
import type { ServicePorts } from '../../../../src/server/service/backend.ts';

export interface StepFaults {
  onStep(step: Step): Interference | undefined;
  /** Whether the response that a node is about to send to a client is lost. */
  losesResponse(): boolean;
}

export interface Step {
  /** Equal for the steps that run the same code, such as `peer forward write two_phase prepare`. */
  readonly kind: string;
  /** Whether a peer has sent it to the node. Otherwise the node has yet to route it. */
  readonly isFromPeer: boolean;
  /** False for the requests that are known to be reads. */
  readonly mayWrite: boolean;
  readonly nodeId: NodeId;
  readonly partition: PartitionId | undefined;
  readonly key: Uint8Array | undefined;
}

export interface Interference {
  /** The step does not run, and its caller is told so. */
  readonly isRefused?: boolean;
  /** How long the step waits before it starts, and how long its response waits. */
  readonly startMs?: number;
  readonly responseMs?: number;
  /** The caller learns that the response is lost: when the step ends, or after this long while it still waits. */
  readonly lostAfterMs?: number | undefined;
}

/** The part of a `SimNode` that runs its steps. */
export interface StepRunner {
  readonly nodeId: NodeId;
  stepFaults(): StepFaults | undefined;
  servicePorts(): ServicePorts | undefined;
  runLater(delayMs: number, event: () => void): void;
  counted<T>(work: Promise<T>): Promise<T>;
}

const lost = Symbol('lost');

export function disturbedHandlers(node: StepRunner, handlers: TransportHandlers): TransportHandlers {
  const { nodeId } = node;
  const faults = node.stepFaults();
  if (faults === undefined) return handlers;
  return {
    ...handlers,
    async onRequest(from, kind, payload, lane) {
      const run = (): Promise<unknown> => handlers.onRequest(from, kind, payload, lane);
      const interference = faults.onStep({ ...describe(`peer ${kind}`, payload), nodeId, isFromPeer: true });
      if (interference === undefined) return run();
      if (interference.isRefused === true) throw new Error(congestionReasons.requests);
      // The bulk lane reuses the memory of a request once it has ended.
      const response = await runStep(node, lane === 'bulk' ? losingAtEnd(interference) : interference, run);
      if (response === lost) throw new Error('the response was lost');
      return response;
    },
  };
}

export function disturbedStep(
  node: StepRunner,
  request: KvRequest,
  options: RequestOptions,
  run: () => Promise<KvOutcome>,
): Promise<KvOutcome> {
  const { nodeId } = node;
  const faults = node.stepFaults();
  const interference = faults?.onStep({ ...describe('step', { ...options, ...request }), nodeId, isFromPeer: false });
  if (interference === undefined) return run();
  if (interference.isRefused === true) return Promise.resolve({ type: 'shutting_down' });
  // Only the connection to a peer can break while a step waits, and only a write can have an unknown outcome.
  const running = runStep(node, { ...interference, lostAfterMs: undefined }, run) as Promise<KvOutcome>;
  return running.then((outcome) =>
    outcome.type === 'done' && request.type === 'write' && interference.lostAfterMs !== undefined
      ? { type: 'unknown', partition: outcome.origin.partition, detail: 'the response was lost' }
      : outcome,
  );
}

function losingAtEnd(interference: Interference): Interference {
  return interference.lostAfterMs === undefined ? interference : { ...interference, lostAfterMs: Infinity };
}

function runStep<Result>(
  node: StepRunner,
  { startMs = 0, responseMs = 0, lostAfterMs }: Interference,
  run: () => Promise<Result>,
): Promise<Result | typeof lost> {
  const ports = node.servicePorts();
  return new Promise((resolve, reject) => {
    const respond = (result: Result): void => {
      // A promise outlives a simulated process, whose timers must not run in its next start.
      if (node.servicePorts() !== ports) return;
      node.runLater(responseMs, () => resolve(lostAfterMs === undefined ? result : lost));
    };
    const start = (): void => void node.counted(run()).then(respond, reject);
    if (lostAfterMs !== undefined && lostAfterMs < Infinity) node.runLater(lostAfterMs, () => resolve(lost));
    if (startMs === 0) start();
    else node.runLater(startMs, start);
  });
}

function describe(name: string, request: unknown): Pick<Step, 'kind' | 'mayWrite' | 'partition' | 'key'> {
  const { type, body, partition, key } = fieldsOf(request);
  const command = fieldsOf(body instanceof Uint8Array ? decodeCommand(asBuffer(body)).command : undefined);
  return {
    kind: [name, type, command['type'], command['step']].filter((word) => typeof word === 'string').join(' '),
    mayWrite: type === undefined || body !== undefined,
    partition: isPartitionId(partition) ? partition : undefined,
    key: key instanceof Uint8Array ? key : undefined,
  };
}
