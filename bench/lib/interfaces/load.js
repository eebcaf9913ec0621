/**
 * The application process for the loops of `interfaces`. It serves the rows of one family, and each job gets one reply.
 */
import { closedLoop } from '../closed-loop.js';
import { loops } from './loops.js';

let client;
let begun;

const jobs = {
  async begin({ row, library, ...target }) {
    const { clients, operations } = loops[row.family];
    client ??= await clients[library](target);
    begun = { callers: row.callers, ...(await operations[row.operation](client, row)) };
  },

  async run({ seconds }) {
    const { run, callers, call } = begun;
    if (run !== undefined) return run(seconds);
    const loop = await closedLoop({ callers, call, seconds });
    return { calls: loop.succeeded, seconds: loop.seconds };
  },

  async end() {
    await begun.verify?.();
  },
};

process.on('message', async ({ job, ...args }) => process.send({ ...(await jobs[job](args)) }));
