/** Bugs that let one caller hurt the others. Only a load beside a neighbour shows them. */
import type { Mutant } from './patch.ts';

export const schedulerMutants = {
  'cheapest-step-first': {
    description: 'The fair queue always serves the cheapest step, so a caller with costly ones starves.',
    storyOnly: true,
    edits: [
      {
        file: 'cluster/scheduler/fair-queue',
        find: 'for (const [name, flow] of this.#flows) {',
        replace: `if (this.#flows.size > 0) {
          return [...this.#flows.values()].map((flow) => flow.next()).reduce((a, b) => (b.cost < a.cost ? b : a));
        } $&`,
      },
    ],
  },
  'slot-held-across-network': {
    description: "A node holds a slot while a peer reads a range for it, so two nodes wait for each other's slots.",
    storyOnly: true,
    edits: [
      {
        file: 'server/node/wiring/services',
        find: 'const { scheduler } = host;',
        replace: `$&
          const send = subsystems.transport.request.bind(subsystems.transport);
          subsystems.transport.request = async (to, kind, payload, ...rest) => {
            if (!payload?.account || ['read', 'write'].includes(payload.type)) return send(to, kind, payload, ...rest);
            const read = { account: nodeAccount, keys: 1000, giveUpAt: clock.monotonicMs() + 60_000 };
            const slot = scheduler.ranges.maybeTake(read) ?? (await scheduler.ranges.wait(read));
            return send(to, kind, payload, ...rest).finally(() => slot.release?.(read.keys));
          };`,
        imports: { nodeAccount: 'cluster/scheduler/account' },
      },
    ],
  },
  'turn-unlimited': {
    description: 'A turn of the event loop starts any number of steps, so small calls wait for all of them.',
    storyOnly: true,
    edits: [{ file: 'cluster/scheduler/step-queue', find: '!this.#isTurnOver &&', replace: '' }],
  },
  'work-unscheduled': {
    description: 'A node starts whatever arrives, and revokes stop sharing their reads under load, so heartbeats wait.',
    storyOnly: true,
    edits: [
      { file: 'cluster/scheduler/step-queue', find: 'this.#waiting.size === 0 && this.#hasRoom()', replace: 'true' },
      {
        file: 'server/service/leases/shared-cleanups',
        find: 'spreadMs <= slackMs',
        replace: 'spreadMs <= deadlineSlackMs',
      },
      { file: 'server/service/leases/shared-cleanups', find: 'shareLoadFactor *', replace: '0 *' },
    ],
  },
} satisfies Record<string, Mutant>;
