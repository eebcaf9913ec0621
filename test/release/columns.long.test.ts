/** Scripts select the cells of a table by position, also from the end, as in `awk '$NF == "never"'`. */
import { beforeAll, expect, test } from 'vitest';
import { workingTree } from './support/builds.js';
import { describeColumns } from './support/columns.js';
import { recordedFacts } from './support/surface.js';

/** Released tables that are gone. The changelog has the upgrade step of each. */
const removedOnPurpose = [/^chaos: /];

let current: Awaited<ReturnType<typeof describeColumns>>;

beforeAll(async () => {
  current = await describeColumns(workingTree);
}, 300_000);

test('no released column is renamed, moved or removed, and none is added', () => {
  const released = recordedFacts('columns').filter((fact) => !removedOnPurpose.some((it) => it.test(fact)));
  expect(released.length).toBeGreaterThan(50);
  expect(released.filter((fact) => !current.facts.includes(fact))).toEqual([]);
});

test('support/print-tables.js has a command for every table', () => {
  expect(current.unprinted).toEqual([]);
});
