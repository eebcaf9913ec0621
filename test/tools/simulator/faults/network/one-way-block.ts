/** Blocks one direction between two nodes. */
import type { Fault } from '../fault.ts';
import { blockLinks, drawNotified } from './links.ts';

export const oneWayBlock: Fault = {
  create: (context) => ({
    inject({ durationMs }) {
      const [from, to] = context.random.shuffle(context.nodes);
      if (from === undefined || to === undefined) return;
      blockLinks(context, { links: [[from, to]], notified: drawNotified(context, [[from], [to]]), durationMs });
    },
  }),
};
