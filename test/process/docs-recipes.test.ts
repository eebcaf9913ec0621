/**
 * The recipes do what their text claims. Each test runs a recipe's own code, up to its line `// Example`, followed by a
 * harder example. `docs-examples.test.ts` runs the recipes as printed.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ManualTerminal } from './support/manual-terminal.ts';

const read = (page: string) => readFileSync(new URL(`../../docs/guides/${page}`, import.meta.url), 'utf8');

let terminal: ManualTerminal;
beforeAll(async () => {
  terminal = await ManualTerminal.open();
});
afterAll(() => terminal.close());

/** Runs `example` after the code of the recipe, and expects these lines of output. */
async function expectOutput(heading: string, example: string, lines: readonly string[]): Promise<void> {
  const section = read('recipes.md')
    .split(/^## /m)
    .find((text) => text.startsWith(`${heading}\n`));
  const code = /^```js\n(.*?)^\/\/ Example$/ms.exec(section!)![1]!;
  const markdown = ['```js', code, example, '```', '```text', ...lines, '```'].join('\n');
  expect(await terminal.runExamples(markdown)).toBe(1);
}

test('the examples in designing-keys.md work', async () => {
  expect(await terminal.runExamples(read('designing-keys.md'))).toBe(4);
});

test('a session is renewed by use, is not revived after a logout, and belongs to one user', () =>
  expectOutput(
    'Sessions',
    `const [ada, other] = [await logIn('ada'), await logIn('ada}/x')];
    await store.touch(keyOf(ada), '1m');
    await isLoggedIn(ada);
    console.log('renewed', new Date((await store.get(keyOf(ada))).expiresAt) - Date.now() > 600_000);
    console.log('as another user', await isLoggedIn({ ...ada, user: other.user }));
    await Promise.all([isLoggedIn(ada), logOutEverywhere('ada'), isLoggedIn(ada)]);
    console.log(await isLoggedIn(ada), await isLoggedIn(other));
    await store.close();`,
    ['renewed true', 'as another user false', 'false true'],
  ));

test('of the claimants of an address in several processes, one wins and the others keep their own', () =>
  expectOutput(
    'Unique index',
    `const { fork } = await import('node:child_process');
    const { once } = await import('node:events');
    if (process.send) {
      const ids = [1, 2, 3, 4].map((n) => process.argv[2] + n);
      await Promise.all(ids.map((id) => setEmail(id, id + '@example.com')));
      process.send('ready');
      await once(process, 'message');
      const won = await Promise.all(ids.map((id) => setEmail(id, 'Wanted@example.com')));
      process.send(ids.filter((_, at) => won[at]), () => process.disconnect());
    } else {
      const claimants = ['a', 'b', 'c'].map((name) => fork(process.argv[1], [name]));
      const replies = () => Promise.all(claimants.map((child) => once(child, 'message')));
      await replies();
      for (const child of claimants) child.send('go');
      const winners = (await replies()).flatMap(([ids]) => ids);
      console.log(winners.length, 'won', winners[0] === (await store.get('email/wanted@example.com')).text());
      const { entries } = await store.page('user/');
      const owners = await store.getMany(entries.map((user) => emailKey(user.json().email)));
      const indexed = entries.filter(({ key }, at) => key === 'user/' + owners[at]?.text());
      console.log(indexed.length, 'users', await store.count('email/'), 'addresses');
    }
    await store.close();`,
    ['1 won true', '12 users 12 addresses'],
  ));

test('workers with their own connections share the jobs, and run each once', () =>
  expectOutput(
    'Work queue',
    `const stores = [1, 2, 3].map(() => connect('localhost:7001'));
    const [store] = stores;
    const abandoned = async (tx) => { enqueue(tx, -1); throw new Error('rolled back'); };
    await store.transaction(abandoned).catch(() => {});
    await Promise.all(Array.from({ length: 100 }, (_, n) => store.transaction(async (tx) => enqueue(tx, n))));

    // No job finishes until every worker has one.
    const runs = [];
    const busy = new Set();
    const workers = stores.map((own) => work(own, async (job) => {
      runs.push(job);
      busy.add(own);
      while (busy.size < stores.length) await sleep(10);
    }));
    while ((await store.count('outbox/')) > 0) await sleep(50);
    await Promise.all([...stores.map((own) => own.close()), ...workers]);
    console.log(runs.length, 'runs of', new Set(runs).size, 'jobs from', Math.min(...runs));`,
    ['100 runs of 100 jobs from 0'],
  ));

test('a worker that gets a shard after another has drained it does not repeat its jobs', () =>
  expectOutput(
    'Work queue',
    `const store = connect('localhost:7001');
    await store.setJson(jobKey(shards[0], Date.now() - 1), 'job');
    const late = {
      page: (range) => store.page(range),
      async tryLock(...words) {
        await drain(store, shards[0], () => console.log('first'));
        return store.tryLock(...words);
      },
    };
    await drain(late, shards[0], () => console.log('second'));
    await store.close();`,
    ['first'],
  ));

test('the job of a worker that is killed runs again', () =>
  expectOutput(
    'Work queue',
    `const { fork } = await import('node:child_process');
    const { once } = await import('node:events');
    const store = connect('localhost:7001');
    if (process.send) await work(store, () => process.kill(process.pid, 'SIGKILL'));
    await store.transaction(async (tx) => enqueue(tx, 'receipt'));
    console.log((await once(fork(process.argv[1]), 'exit'))[1]);
    const worker = work(store, (job) => console.log(job));
    while ((await store.count('outbox/')) > 0) await sleep(200);
    await Promise.all([store.close(), worker]);`,
    ['SIGKILL', 'receipt'],
  ));

test('a job that fails waits for a minute, and does not block its shard', () =>
  expectOutput(
    'Work queue',
    `console.error = console.log;
    const store = connect('localhost:7001');
    await store.setJson(jobKey(shards[0], Date.now() - 2000), 'bad');
    await store.setJson(jobKey(shards[0], Date.now() - 1000), 'good');
    await drain(store, shards[0], (job) => {
      if (job === 'bad') throw new Error('refused');
      console.log(job);
    });
    console.log('due now', await drain(store, shards[0], console.log));
    const later = Date.now() + 61_000;
    Date.now = () => later;
    await drain(store, shards[0], (job) => console.log(job));
    await store.close();`,
    ['retrying in a minute: refused', 'good', 'due now false', 'bad'],
  ));

test('the configuration keeps its last good value through bad ones, and follows the next good one', () =>
  expectOutput(
    'Live configuration',
    `for (const text of ['{"uploadMb":7}', '{"a":10,', '', 'null', '{"uploadMb":"9"}', '{"uploadMb":8}', undefined]) {
      await Promise.all([once(config, 'change'), store.update('config/limits', () => text ?? null)]);
      console.log(limits.uploadMb);
    }
    await store.close();`,
    [
      '7',
      ...['ignored: invalid_json', '7', 'ignored: invalid_json', '7'],
      ...['ignored: uploadMb must be a number', '7', 'ignored: uploadMb must be a number', '7'],
      '8',
      '1',
    ],
  ));

test('the SQL statement accepts the current and later holders, and refuses an earlier one', () => {
  const statement = /^```sql\n(.*?)^```/ms.exec(read('recipes.md'))![1]!;
  const script = `import sqlite3, sys
db = sqlite3.connect(":memory:")
db.execute("CREATE TABLE invoices AS SELECT 1 AS id, 0 AS last, 0 AS token")
print([db.execute(sys.argv[1], {"1": 17, "2": token}).rowcount for token in (5, 5, 8, 5)])`;
  expect(execFileSync('python3', ['-c', script, statement], { encoding: 'utf8' })).toBe('[1, 1, 1, 0]\n');
});
