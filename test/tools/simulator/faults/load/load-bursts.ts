/** Runs a heavy load in short bursts, so that the other faults meet full queues. Its keys are in no history. */
import type { Happened } from '../../counters.ts';
import { fill, itemsOf, loads, type Load, type Send } from '../../neighbours/loads.ts';
import { accountOf, sendCall } from '../../neighbours/send.ts';
import type { LoadPlan } from '../../swarm-parameters.ts';
import { retryPauseMs } from '../../workload/attempt.ts';
import { pickReady, sleep } from '../../workload/client.ts';
import type { Fault, FaultContext, FaultHooks } from '../fault.ts';

const burstEveryMs = 5000;
const burstsMax = 4;
const tasksPerCaller = 2;
/** A caller then gives up, because a call such as a revoke fails for good once it has taken effect. */
const attemptsMax = 5;
const disturbedShare = 0.5;

export const loadBursts: Fault = {
  background: true,
  create: (context) => (context.swarm.load === undefined ? {} : new LoadBursts(context, context.swarm.load)),
};

class LoadBursts implements FaultHooks {
  readonly #context: FaultContext;
  readonly #plan: LoadPlan;
  /** Each closes a watch. */
  readonly #watches: (() => void)[] = [];
  #bursts = 0;
  #calls = 0;

  constructor(context: FaultContext, plan: LoadPlan) {
    this.#context = context;
    this.#plan = plan;
  }

  start(): void {
    const { world, repeat } = this.#context;
    repeat(burstEveryMs, () => {
      this.#bursts += 1;
      world.scheduler.maySettlePromises();
      if (this.#bursts <= burstsMax) this.#burst().catch(world.violated);
    });
  }

  heal(): void {
    for (const close of this.#watches) close();
  }

  counters(): Partial<Happened> {
    return { heavyCalls: this.#calls };
  }

  async #burst(): Promise<void> {
    const { world, random, nodes, record, injectAt, isHealed } = this.#context;
    const { name, burstScale: scale } = this.#plan;
    const send = this.#sender('preparation', 0, 0);
    if (this.#bursts === 1) await fill(send, itemsOf(scale));
    const onWatch = (close: () => void): void => (isHealed() ? close() : void this.#watches.push(close));
    const load: Load = await loads[name]({ random, send, scale, scheduler: world.scheduler, onWatch });
    if (isHealed()) return;
    record();
    if (random.chance(disturbedShare)) {
      world.scheduler.after(random.magnitude(1, 100), () => {
        if (!isHealed()) injectAt(random.pick(nodes));
      });
    }
    const runCaller = async (_: unknown, caller: number): Promise<void> => {
      const sendAs = this.#sender('heavy', caller % load.clients, caller);
      for (let task = 0; task < (load.isBurst === true ? 1 : tasksPerCaller); task += 1)
        await load.task(sendAs, caller);
    };
    await Promise.all(Array.from({ length: load.callers }, runCaller));
  }

  /** A call that is given up never resolves, which ends its caller. */
  #sender(kind: string, client: number, connection: number): Send {
    const { world, swarm, random, nodes, isHealed } = this.#context;
    const account = accountOf(this.#plan, kind, client, connection);
    return async (call) => {
      for (let attempt = 0; attempt < attemptsMax && !isHealed(); attempt += 1) {
        const caller = { account, node: pickReady(random, nodes), timeoutMs: swarm.requestTimeoutMs };
        const outcome = await sendCall(world, caller, call);
        this.#calls += 1;
        if (outcome.type === call.success) return outcome;
        await sleep(world.scheduler, retryPauseMs * 2 ** attempt);
      }
      return new Promise(() => undefined);
    };
  }
}
