/** The Windows build of Node.js under Wine. Each program in `programs/` makes its own assertions. */
import { beforeAll, describe, expect, test } from 'vitest';
import { freePortBlock } from '../../../src/testing/ports.ts';
import { hasWine, startWine, type Wine } from './wine.ts';

describe.skipIf(!hasWine)('on Windows', () => {
  let wine: Wine;
  beforeAll(async () => {
    wine = await startWine();
    return () => wine.stop();
  });

  test.each([
    ['a store opens, compacts, reopens and can be deleted', 'embedded'],
    ['processes share a store, and outlive the kill of its host', 'shared'],
    ['a process without the secrets of a directory can neither use its store nor pose as its host', 'impostors'],
    ['flotilla/testing serves three nodes, and kills, restarts and stops them', 'cluster'],
  ])('%s', async (_, program) => {
    expect(await wine.run(program)).toEqual({ code: 0, output: '' });
  });

  test('the command runs through the shim of npm, and npm start serves three nodes', async () => {
    const port = await freePortBlock([0, 1, 2, 100, 101, 102]);
    expect(await wine.run('commands', String(port))).toEqual({ code: 0, output: '' });
  });
});
