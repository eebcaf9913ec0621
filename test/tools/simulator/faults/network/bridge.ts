/** Partitions the network into two halves that both still reach one remaining node. */
import type { Fault } from '../fault.ts';
import { separate } from './links.ts';

export const bridge: Fault = {
  create: (context) => ({
    inject({ durationMs }) {
      const [, ...others] = context.random.shuffle(context.nodes);
      const half = Math.floor(others.length / 2);
      separate(context, [others.slice(0, half), others.slice(half)], durationMs);
    },
  }),
};
