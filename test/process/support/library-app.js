/**
 * An application for `test/process/client/library-faults.long.test.ts`. It changes users, adds jobs in the same
 * transactions, and works on them. It prints the id of each job whose transaction was acknowledged, and exits on an
 * error that no fault explains. A message from its parent sets the pause between writes, in milliseconds.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, FlotillaError } from 'flotilla';
import { collection } from 'flotilla/collections';
import { queue } from 'flotilla/queue';
import { z } from 'zod';
import { Random } from '../../tools/simulator/random.ts';

const [servers, role, seed] = process.argv.slice(2);
const random = new Random(Number(seed));
const store = connect(servers);
const users = collection(store, 'users', {
  schema: z.object({ email: z.string(), team: z.string(), age: z.number(), seen: z.date() }),
  indexes: { email: { fields: ['email'], unique: true }, teamAge: { fields: ['team', 'age'] } },
});
const jobs = queue(store, 'jobs', { attempts: 4, backoff: '20ms' });
process.on('disconnect', () => process.exit());
let pauseMs = 0;
process.on('message', (ms) => (pauseMs = ms));

jobs.work(
  async ({ id, data, attempt, commit }) => {
    if (data === 'poison') process.kill(process.pid, 'SIGKILL');
    await sleep(random.whole(0, 49));
    if (data === 'hopeless' || (data === 'flaky' && attempt === 1)) throw new Error(data);
    await commit((tx) => tx.increment(`done/${id}`));
  },
  { concurrency: 4, ttl: '2s', onError: () => undefined },
);

async function write() {
  const [id, other] = [`u${random.whole(0, 39)}`, `u${random.whole(0, 39)}`];
  const user = {
    email: `e${random.whole(0, 59)}`,
    team: `t${random.whole(0, 2)}`,
    age: random.whole(0, 19),
    seen: new Date(),
  };
  const job = randomUUID();
  const changes = [
    (own) => own.set(id, user),
    (own) => own.set(id, user),
    (own) => own.update(id, { age: user.age }),
    (own) => own.delete(id),
    // Hands a unique value from one record to another.
    async (own) => {
      const giver = await own.get(other);
      if (await own.delete(other)) await own.set(id, { ...user, email: giver.email });
    },
  ];
  await store.transaction(async (tx) => {
    await random.pick(changes)(users.in(tx));
    const kind = random.pick(['plain', 'plain', 'plain', 'flaky', 'hopeless']);
    await jobs.in(tx).add(kind, { id: job });
    tx.set(`added/${job}`, kind);
  });
  console.log(job);
}

function tolerate(error) {
  if (!(error instanceof FlotillaError) || error.code.startsWith('invalid')) throw error;
  return sleep(20, false);
}

async function build() {
  while ((await users.buildIndexes().catch(tolerate)) === false);
}

async function keepWriting() {
  for (;;) {
    await write().catch(tolerate);
    if (pauseMs > 0) await sleep(pauseMs);
  }
}

if (role === 'writer') await Promise.all([build(), keepWriting(), keepWriting()]);
