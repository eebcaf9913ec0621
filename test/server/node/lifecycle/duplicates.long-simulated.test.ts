/** The only initial member starts empty while the members with data are down, and they return. */
import { expect, test } from 'vitest';
import { formDuplicate, startOriginal, watchedMs, watchStops } from './duplicate-world.ts';

async function startBoth(wallOffsetMs = 0) {
  const nodes = await startOriginal();
  const duplicates = nodes.duplicateMachines(wallOffsetMs);
  const stopped = { original: watchStops(nodes.all), duplicate: watchStops(duplicates) };
  await formDuplicate(nodes, duplicates);
  return { nodes, stopped };
}

test('the duplicate stops once the original has a quorum, and not before', async () => {
  const { nodes, stopped } = await startBoth();
  nodes.node('n2').start();
  await nodes.run(watchedMs);
  expect(stopped).toEqual({ original: [], duplicate: [] });
  nodes.node('n3').start();
  await nodes.until(() => stopped.duplicate.length > 0, 5000);
  await nodes.run(watchedMs);
  expect(stopped).toEqual({ original: [], duplicate: ['n1'] });
  expect((await nodes.done(nodes.get('n2'))).outcome.type).toBe('value');
});

test('neither stops if the clock of the duplicate was behind', async () => {
  const { nodes, stopped } = await startBoth(-3_600_000);
  for (const name of ['n2', 'n3']) nodes.node(name).start();
  await nodes.run(watchedMs);
  expect(stopped).toEqual({ original: [], duplicate: [] });
});
