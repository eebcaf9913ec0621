/** Which members a node with a quarantined directory asks to let it rejoin, and how long it stays unready. */
import { describe, expect, test } from 'vitest';
import { LiveMap } from '../../../../src/cluster/map/live-map.ts';
import { encodeMapChange } from '../../../../src/cluster/map/records.ts';
import { buildPartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import {
  addressesOfOthers,
  irreplaceable,
  rebuildSources,
} from '../../../../src/server/node/quarantine/quarantined-directory.ts';
import { Rebuilding } from '../../../../src/server/node/quarantine/rebuilding.ts';
import { StorageCorruption } from '../../../../src/storage/corruption.ts';
import { nodeRecord, ofNodes, ofPartitions, partitionRecord, withFactor } from '../../../cluster/metadata/samples.ts';
import { config, founders, identityOf, n1 } from './identities.ts';
import type { RebuildNote } from '../../../../src/storage/directory/quarantine-directory.ts';

const [, second, third] = founders.nodes.map(({ http }) => http);

describe('a quarantined node rejoins through', () => {
  test('the members in its stored map, later ones first, and the initial members', () => {
    const identity = identityOf();
    identity.saveMap(encodeMapChange(ofNodes([nodeRecord('n4'), 9], [nodeRecord('n2', { standing: 'removed' }), 10])));
    const known = addressesOfOthers({ config: { ...config, bootstrap: undefined }, identity, joinAt: undefined });
    expect(known).toContain(nodeRecord('n4').http);
    expect(known).toContain(third);
  });

  test('the members in its configuration, if its disk names none', () => {
    expect(addressesOfOthers({ config, identity: undefined, joinAt: undefined })).toEqual([second, third]);
    const join = { ...config, bootstrap: undefined, join: ['http://a:1'] };
    expect(addressesOfOthers({ config: join, identity: undefined, joinAt: ['http://b:1'] })).toEqual([
      'http://b:1',
      'http://a:1',
    ]);
  });

  test('those too, if the stored map is corrupt', () => {
    const identity = { identity: () => identityOf().identity(), map: () => throwDamage() };
    expect(addressesOfOthers({ config, identity, joinAt: undefined })).toEqual([second, third]);
  });

  test('no member if its map is corrupt and the cluster began with single replicas', () => {
    const identity = { identity: () => identityOf(1).identity(), map: () => throwDamage() };
    expect(rebuildSources({ config, identity, joinAt: undefined })).toEqual([]);
  });

  test('no member if each partition has a single replica, because it holds the only copy', () => {
    expect(rebuildSources({ config, identity: identityOf(1), joinAt: undefined })).toEqual([]);
    expect(irreplaceable('/data/n1', { kind: 'damaged', reason: 'a table is corrupt' })).toMatch(
      /^a table is corrupt; data directory \/data\/n1 was left in place because no other node can rebuild it/,
    );
  });
});

describe('after the replication factor has changed, a corrupt directory', () => {
  const groups = [0, ...buildPartitionMap(founders).partitions.map(({ id }) => id)];
  const sources = (bootstrapFactor: number, factor: number, holders: readonly string[]): readonly string[] => {
    const identity = identityOf(bootstrapFactor);
    const { partitions } = ofPartitions(...groups.map((id) => [partitionRecord(id, 2, holders), 6] as const));
    identity.saveMap(encodeMapChange({ ...withFactor(factor, 5), partitions }));
    return rebuildSources({ config, identity, joinAt: undefined });
  };

  test('is rebuilt once the other copies exist, and not before', () => {
    expect(sources(1, 3, ['n1', 'n2', 'n3'])).toEqual([second, third]);
    expect(sources(1, 3, ['n1'])).toEqual([]);
  });

  test.each([0, 1])('stays in place while only group %i has no other copy', (id) => {
    const identity = identityOf();
    identity.saveMap(encodeMapChange(ofPartitions([partitionRecord(id, 2, ['n1']), 6])));
    expect(rebuildSources({ config, identity, joinAt: undefined })).toEqual([]);
  });

  test('stays in place as soon as the target is 1, because the stored map may lag', () => {
    expect(sources(3, 1, ['n1', 'n2', 'n3'])).toEqual([]);
  });
});

describe('a node that is being rebuilt', () => {
  const damaged: RebuildNote = {
    kind: 'damaged',
    reason: 'a table is corrupt',
    movedTo: '/data/n1.damaged',
    sinceMs: 7,
  };
  const empty: RebuildNote = { kind: 'empty', reason: 'the data directory was empty', sinceMs: 7 };

  function world(note = damaged): { map: LiveMap; rebuilding: Rebuilding; told: string[] } {
    const map = new LiveMap(buildPartitionMap(founders));
    map.merge(ofNodes([nodeRecord('n1', { standing: 'joining' }), 2]));
    const [one] = map.partitions;
    map.merge(ofPartitions([partitionRecord(one?.id ?? 1, 2, ['n2', 'n3']), 3]));
    const told: string[] = [];
    const logger = { info: (...said: unknown[]) => void told.push(String(said.at(-1))) };
    const onWhole = (): void => void told.push('forgotten');
    const rebuilding = new Rebuilding({ map, nodeId: n1, note, logger, onRebuilt: onWhole });
    return { map, rebuilding, told };
  }

  test('is not ready, and says why, until it has rejoined and no partition lacks a replica', () => {
    const { map, rebuilding, told } = world();
    expect(rebuilding.reason()).toBe('rebuilding (a table is corrupt): waiting to be added to the cluster');
    map.merge(ofNodes([nodeRecord('n1'), 4]));
    expect(rebuilding.reason()).toMatch(/: partitions 1 lack a replica$/);
    expect(told).toEqual([]);
    map.merge(ofPartitions([partitionRecord(1, 3, ['n1', 'n2', 'n3']), 5]));
    expect(rebuilding.reason()).toBeUndefined();
    expect(told).toEqual([
      'forgotten',
      'rebuild complete: delete the quarantined directory once you have checked the data',
    ]);
  });

  test('is not ready after joining with an empty directory either, because its replicas are not replaced yet', () => {
    const { map, rebuilding, told } = world(empty);
    map.merge(ofNodes([nodeRecord('n1'), 4]));
    expect(rebuilding.reason()).toBe('rebuilding (the data directory was empty): partitions 1 lack a replica');
    map.merge(ofPartitions([partitionRecord(1, 3, ['n1', 'n2', 'n3']), 5]));
    expect(rebuilding.reason()).toBeUndefined();
    expect(told).toEqual(['forgotten', 'rebuild complete']);
  });

  test('stays ready during later moves', () => {
    const { map, rebuilding, told } = world();
    map.merge(ofNodes([nodeRecord('n1'), 4]));
    map.merge(ofPartitions([partitionRecord(1, 3, ['n1', 'n2', 'n3']), 5]));
    map.merge(ofPartitions([partitionRecord(1, 4, ['n1', 'n2']), 6]));
    expect(rebuilding.reason()).toBeUndefined();
    expect(told).toHaveLength(2);
  });
});

function throwDamage(): never {
  throw new StorageCorruption('map.json is corrupt');
}
