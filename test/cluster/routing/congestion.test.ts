/** A full queue between two nodes is reported as overload, not as a missing leader. */
import { expect, test } from 'vitest';
import { congestionReasons } from '../../../src/core/ports/failure-reasons.ts';
import { remoteFailure, requestFailure } from '../../../src/network/transport/requests.ts';
import { read, World, write } from './router-world.ts';

/** The reason that a peer gives for dropping a response. */
const dropped = remoteFailure(congestionReasons.responses);

function congestedWorld(failure: typeof dropped, attempts = Infinity): World {
  const world = new World();
  world.elect('n2', 3);
  world.fault = (deliver) => (world.asked.length > attempts ? deliver() : Promise.reject(failure));
  return world;
}

test.each([read, { ...read, type: 'stale', stalenessMsMax: Infinity } as const])(
  'a $type request whose responses are dropped is refused as overloaded',
  async (request) => {
    expect((await congestedWorld(dropped).run('n1', request)).outcome.type).toBe('overloaded');
  },
);

test('a read outlasts brief congestion', async () => {
  expect((await congestedWorld(dropped, 2).run('n1', read)).outcome.type).toBe('value');
});

test('a write that could not be queued is refused as overloaded', async () => {
  const world = congestedWorld(
    requestFailure({ sent: false, reason: 'not sent to n2: queue_full', kind: 'congested' }),
  );
  expect((await world.run('n1', write())).outcome.type).toBe('overloaded');
});

test('a write whose response is dropped has an unknown outcome and is not sent again', async () => {
  const world = congestedWorld(dropped);
  expect((await world.run('n1', write())).outcome.type).toBe('unknown');
  expect(world.asked).toHaveLength(1);
});
