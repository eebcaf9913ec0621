import { expect, test } from 'vitest';
import { FairQueue, type FairItem } from '../../../src/cluster/scheduler/fair-queue.ts';

/** Serves flows that always have an item waiting, and returns the cost that each has had served. */
function served(flows: Readonly<Record<string, number>>, items: number): Record<string, number> {
  const queue = new FairQueue<FairItem>(16);
  const totals: Record<string, number> = {};
  for (const [path, cost] of Object.entries(flows)) {
    totals[path] = 0;
    for (let waiting = 0; waiting < 2; waiting += 1) queue.add({ path: path.split('/'), cost });
  }
  for (let count = 0; count < items; count += 1) {
    const item = queue.next()!;
    queue.add({ ...item });
    queue.remove(item, item.cost);
    totals[item.path.join('/')]! += item.cost;
  }
  return totals;
}

test('flows get the same cost served, whatever the size of their items', () => {
  const { cheap = 0, medium = 0, costly = 0 } = served({ cheap: 1, medium: 20, costly: 500 }, 20_000);
  expect(medium / cheap).toBeCloseTo(1, 1);
  expect(costly / cheap).toBeCloseTo(1, 1);
});

test('an owner gains nothing from more clients', () => {
  const crowd = Object.fromEntries(Array.from({ length: 50 }, (_, client) => [`crowd/${client}`, 1]));
  const totals = served({ ...crowd, 'other/0': 1 }, 16_000);
  expect(totals['other/0']).toBe(8000);
  expect(totals['crowd/7']).toBe(160);
});

test('a costly item is served although new flows keep arriving', () => {
  const queue = new FairQueue<FairItem>(16);
  const costly = { path: ['costly'], cost: 160 };
  queue.add(costly);
  let before = 0;
  for (; before < 1000; before += 1) {
    queue.add({ path: [`new ${before}`], cost: 1 });
    const item = queue.next()!;
    if (item === costly) break;
    queue.remove(item, item.cost);
  }
  expect(before).toBeGreaterThan(0);
  expect(before).toBeLessThan(20);
});

test("one flow's items keep their order, and a removed one is not served", () => {
  const queue = new FairQueue<FairItem & { name: string }>(16);
  const items = ['a', 'b', 'c'].map((name) => ({ name, path: ['flow'], cost: 100 }));
  for (const item of items) queue.add(item);
  queue.remove(items[1]!, 0);
  const order = [];
  for (let item = queue.next(); item !== undefined; item = queue.next()) {
    order.push(item.name);
    queue.remove(item, item.cost);
  }
  expect(order).toEqual(['a', 'c']);
});
