/**
 * One program, two databases. Both commands print the same:
 *
 *     node docs/examples/level.js                  # `level`, in a temporary directory
 *     node docs/examples/level.js localhost:7001   # the cluster of `npm start`
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { FlotillaLevel } from 'flotilla/level';
import { Level } from 'level';

/** Keeps books with an index by year. It works with any `abstract-level` database. */
async function catalogue(db) {
  const books = db.sublevel('books', { valueEncoding: 'json' });
  const byYear = db.sublevel('by-year');
  await db.clear();

  // Each batch is atomic, so the index always matches the books.
  const add = (id, book) =>
    db.batch([
      { type: 'put', sublevel: books, key: id, value: book },
      { type: 'put', sublevel: byYear, key: `${book.year}/${id}`, value: id },
    ]);
  await add('b1', { title: 'Moby-Dick', year: 1851 });
  await add('b2', { title: 'Treasure Island', year: 1883 });
  await add('b3', { title: 'Lord Jim', year: 1900 });
  await add('b4', { title: 'The Sea-Wolf', year: 1904 });

  const ids = await byYear.values({ lt: '1901', reverse: true, limit: 2 }).all();
  for (const { year, title } of await books.getMany(ids)) console.log(year, title);
  await db.close();
}

const [servers] = process.argv.slice(2);
if (servers === undefined) {
  const directory = await mkdtemp(join(tmpdir(), 'level-example-'));
  await catalogue(new Level(directory));
  await rm(directory, { recursive: true });
} else {
  await catalogue(new FlotillaLevel(servers, { namespace: 'level-example' }));
}
