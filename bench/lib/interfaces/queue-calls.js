/** The calls of the work queue. `loops.js` explains their form. */
import assert from 'node:assert/strict';
import { anyOf, valuesOf } from '../application.js';
import { drain, fill, queues } from '../queues.js';

/** A backlog fills the worker's slots at least so many times, or its start and end would decide the rate. */
const roundsMin = 8;

export const queue = {
  clients: { flotilla: queues.flotilla, embedded: queues.embedded, redis: queues.bullmq },

  operations: {
    add(declare, { name, bytes = 200 }) {
      const jobs = declare(name);
      const texts = valuesOf(bytes);
      let added = 0;
      return {
        async call() {
          await jobs.add({ text: anyOf(texts) });
          added += 1;
        },
        verify: async () => assert.equal(await jobs.unfinished(), added),
      };
    },

    /** The callers are the slots of one worker. Adding its backlog is not timed. */
    process(declare, { name, callers }) {
      const jobs = declare(name);
      let perSecond = 0;
      return {
        async run(seconds) {
          const backlog = Math.max(roundsMin * callers, Math.round(perSecond * seconds));
          await fill(jobs, backlog);
          const run = await drain(jobs, { jobs: backlog, concurrency: callers });
          assert.equal(await jobs.unfinished(), 0);
          perSecond = run.perSecond;
          return run;
        },
      };
    },
  },
};
