/** Which addresses a member advertises after its listeners have changed. */
import { expect, test } from 'vitest';
import { hostAndPort } from '../../../../src/base/addresses.ts';
import { defaults, type AdvertiseOrigins } from '../../../../src/config/config.ts';
import {
  advertisedAddresses,
  withListeners,
  type Advertised,
} from '../../../../src/server/node/lifecycle/advertised.ts';
import type { Listeners } from '../../../../src/storage/directory/identity.ts';
import { founders } from '../quarantine/identities.ts';

interface Starts {
  readonly advertise: string;
  /** The listener of each start. */
  readonly listened: readonly string[];
  readonly origin?: AdvertiseOrigins['http'];
  /** Set for a node that has joined. */
  readonly recorded?: string;
}

function afterStarts({ advertise, listened, origin = 'derived', recorded }: Starts): Advertised {
  const configOf = (address: string) => ({
    http: { ...hostAndPort(address), advertise: `http://${advertise}` },
    peer: { ...hostAndPort(address), advertise },
    bootstrap: recorded === undefined ? founders : undefined,
    tls: defaults.tls,
  });
  return advertisedAddresses({
    config: configOf(listened.at(-1) ?? ''),
    origins: { http: origin, peer: origin },
    listeners: listened.map(configOf).reduce<readonly Listeners[]>(withListeners, []),
    recorded: recorded === undefined ? undefined : { http: `http://${recorded}`, peer: recorded },
  });
}

const manyPorts = Array.from({ length: 40 }, (_, index) => `a:${index + 1}`);

test.each<[string, Starts, string]>([
  ['follows a new host and port', { advertise: 'a:1', listened: ['a:1', 'b:2'] }, 'b:2'],
  ['follows to IPv6', { advertise: '127.0.0.1:1', listened: ['127.0.0.1:1', '[::1]:2'] }, '[::1]:2'],
  ['follows after many moves', { advertise: 'a:1', listened: manyPorts }, 'a:40'],
  ['keeps its name behind a wildcard', { advertise: 'db:1', listened: ['0.0.0.0:1', '0.0.0.0:2'] }, 'db:2'],
  ['keeps a proxy', { advertise: 'a:443', listened: ['a:1', 'a:2'] }, 'a:443'],
  ['keeps its address when it retreats to loopback', { advertise: 'a:1', listened: ['a:1', '127.0.0.1:2'] }, 'a:1'],
  ['follows a flag over the file', { advertise: 'a:1', listened: ['a:1', 'a:2'], origin: 'overridden' }, 'a:2'],
  ['keeps the address from node add', { advertise: 'a:1', listened: ['a:1'], recorded: 'nat:9' }, 'nat:9'],
  ['follows if it has joined', { advertise: 'b:2', listened: ['a:1', 'b:2'], recorded: 'a:1' }, 'b:2'],
])('a node %s', (_title, starts, expected) => {
  expect(afterStarts(starts).addresses).toEqual({ http: `http://${expected}`, peer: expected });
});

test('an explicit setting stays, with a warning if it names the previous listener', () => {
  const { addresses, warnings } = afterStarts({ advertise: 'a:1', listened: ['a:1', 'a:2'], origin: 'fixed' });
  expect(addresses.peer).toBe('a:1');
  expect(warnings[1]).toMatch(/^this node now listens on a:2, but peer.advertise is still a:1/);
});
