/** Partitions the network into two sides. */
import type { Fault } from '../fault.ts';
import { separate } from './links.ts';

export const split: Fault = {
  create: (context) => ({
    inject({ durationMs }) {
      const shuffled = context.random.shuffle(context.nodes);
      const cut = context.random.whole(1, shuffled.length - 1);
      separate(context, [shuffled.slice(0, cut), shuffled.slice(cut)], durationMs);
    },
  }),
};
