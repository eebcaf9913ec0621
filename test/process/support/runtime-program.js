/** Uses the built client and prints what it saw. It closes no store, so it exits only if nothing keeps it alive. */
import process from 'node:process';
import { connect } from '../../../dist/lib/index.js';

const { servers, options, refused } = JSON.parse(process.argv[2]);
const store = connect(servers, options);
const seen = {};

await store.set('a', 'one');
seen.get = (await store.get('a')).text();

const large = Uint8Array.from({ length: 900_000 }, (_, at) => at % 251);
await store.set('large', large);
seen.large = (await store.get('large')).value.equals(large);

await store.transaction(async (tx) => tx.set('b', `${(await tx.get('a')).text()} more`));
seen.transaction = (await store.get('b')).text();

const keys = Array.from({ length: 300 }, (_, n) => `many/${n}`);
await Promise.all(keys.map((key) => store.set(key, `é${key}`)));
const entries = await Promise.all(keys.map((key) => store.get(key)));
seen.concurrent = entries.filter((entry, n) => entry.text() === `é${keys[n]}`).length;

await store.delete('watched');
const cursor = await store.watchCursor({ key: 'watched' });
await store.set('watched', 'news');
for await (const event of store.watch({ key: 'watched', from: cursor })) {
  seen.watch = event.text();
  break;
}

seen.refused = [];
for (const target of refused) {
  const other = connect(target.servers, { failFast: true, ...target.options });
  // The second call could resume a TLS session of the first.
  for (const key of ['a', 'b']) seen.refused.push(await other.get(key).catch(({ code }) => code));
}
process.stdout.write(JSON.stringify(seen));
