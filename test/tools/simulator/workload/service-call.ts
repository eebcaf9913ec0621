/**
 * A client's call of several steps, such as a batch, a scan or a lease operation. It runs on a `KvService` of its own
 * over the node's backend, so that it can have limits small enough for a few keys to take several steps.
 */
import type { KvOutcome, KvRequest, RequestOptions } from '../../../../src/cluster/routing/requests.ts';
import type { LimitsConfig } from '../../../../src/config/config.ts';
import type { KvBackend, ServicePorts } from '../../../../src/server/service/backend.ts';
import { KvService } from '../../../../src/server/service/kv-service.ts';
import { RequestMemory } from '../../../../src/server/service/memory-budget.ts';
import type { ViewCalls } from '../../../../src/server/service/snapshots/view-calls.ts';
import type { Random } from '../random.ts';
import type { SimScheduler } from '../world/scheduler.ts';
import type { SimNode } from '../world/sim-node.ts';
import { disturbedStep } from '../world/steps.ts';
import { latencyMsMax, latencyMsMin } from './attempt.ts';
import { smallRequest } from './context.ts';
import { allowAll } from '../../../../src/server/service/access.ts';

export interface ServiceCallOptions {
  readonly scheduler: SimScheduler;
  readonly random: Random;
  readonly violated: (error: unknown) => void;
}

export interface ServiceCall<Result> {
  readonly node: SimNode;
  readonly limits?: Partial<LimitsConfig>;
  /** Sees each step before it is sent. Returns the step to send instead, or undefined to refuse it. */
  readonly intercept?: (request: KvRequest) => KvRequest | undefined;
  /** Holds a step back for this long, as a stalled node would. */
  readonly delayMs?: (request: KvRequest) => number;
  /** Wraps the node's calls on views. */
  readonly views?: (views: ViewCalls) => ViewCalls;
  /** After this long the client considers the response lost. */
  readonly waitMs: number;
  readonly run: (kv: KvService, memory: RequestMemory) => Promise<Result>;
}

export type Reply<Result> =
  | { readonly type: 'response'; readonly result: Result }
  /** The node was down or refused the request as overloaded, so nothing was applied. */
  | { readonly type: 'unreachable' }
  /** Any step may have been applied, or may still be. */
  | { readonly type: 'lost' };

export function callService<Result>(
  { scheduler, random, violated }: ServiceCallOptions,
  call: ServiceCall<Result>,
  done: (reply: Reply<Result>) => void,
): void {
  const { node } = call;
  scheduler.after(random.between(latencyMsMin, latencyMsMax), () => {
    const ports = node.servicePorts();
    if (ports === undefined) return done({ type: 'unreachable' });
    let waiting = true;
    const end = (reply: Reply<Result>): void => {
      if (!waiting) return;
      waiting = false;
      forget();
      cancel();
      done(reply);
    };
    const forget = node.onEnd(() => end({ type: 'lost' }));
    const cancel = scheduler.after(call.waitMs, () => end({ type: 'lost' }));
    const respond = (reply: Reply<Result>): void => {
      const isLost = node.stepFaults()?.losesResponse() === true;
      const delayMs = node.busyMs() + random.between(latencyMsMin, latencyMsMax);
      scheduler.after(delayMs, () => end(isLost ? { type: 'lost' } : reply));
    };
    const start = (): Promise<void> => {
      const limits = { ...ports.limits, ...call.limits };
      const views = ports.views && call.views && { views: call.views(ports.views) };
      const kv = new KvService({ ...ports, ...views, limits, backend: intercepted(ports, call) }, allowAll);
      scheduler.maySettlePromises();
      const running = node.counted(call.run(kv, new RequestMemory(kv.memory)));
      return running.then((result) => respond({ type: 'response', result }), violated);
    };
    node.receive({
      ...smallRequest,
      timeoutMs: call.waitMs / 2,
      start,
      refuse: () => respond({ type: 'unreachable' }),
    });
  });
}

function intercepted(ports: ServicePorts, call: ServiceCall<unknown>): KvBackend {
  const { node, intercept = (request) => request } = call;
  const { backend } = ports;
  const send = (request: KvRequest, options: RequestOptions): Promise<KvOutcome> => {
    // A promise outlives a simulated process, which must send nothing after it has died.
    const step = node.servicePorts() === ports ? intercept(request) : undefined;
    return step === undefined ? Promise.resolve({ type: 'shutting_down' }) : backend.execute(step, options);
  };
  const execute: typeof send = (request, options) => {
    if (node.servicePorts() !== ports) return send(request, options);
    const delayMs = call.delayMs?.(request) ?? 0;
    if (delayMs === 0) return disturbedStep(node, request, options, () => send(request, options));
    return new Promise((resolve) => node.runLater(delayMs, () => resolve(node.counted(send(request, options)))));
  };
  return {
    execute,
    perform: (request, options, { answer, fail }) => void execute(request, options).then(answer, fail),
    // A step that `intercept` replaces or refuses goes through `execute`.
    readShared: (reads, options) =>
      node.servicePorts() === ports && reads.every((read) => intercept(read) === read)
        ? backend.readShared(reads, options)
        : Promise.resolve([]),
    delegate: (task, input, scope) =>
      node.servicePorts() === ports ? backend.delegate(task, input, scope) : Promise.resolve('declined'),
    leads: (partition) => backend.leads(partition),
    logEnd: (partition) => (node.servicePorts() === ports ? backend.logEnd(partition) : undefined),
    committedTermAfter: (partition, end) =>
      node.servicePorts() === ports ? backend.committedTermAfter(partition, end) : undefined,
    refusal: (key, account) => backend.refusal(key, account),
    layout: () => backend.layout(),
    partitionOf: (key) => backend.partitionOf(key),
    partitions: () => backend.partitions(),
    leaderOf: (partition) => backend.leaderOf(partition),
    activeLevel: () => backend.activeLevel(),
    issueTransactionId: (partition, share, dedup) => backend.issueTransactionId(partition, share, dedup),
    appliedRead: (key, lease) => backend.appliedRead(key, lease),
    observe: (partition, keys) => backend.observe(partition, keys),
    watch: (call) => backend.watch(call),
    endWatches: () => backend.endWatches(),
  };
}
