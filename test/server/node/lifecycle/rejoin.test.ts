/** A node with a trace of earlier membership starts no new cluster, neither as a server nor as an embedded store. */
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { encodeBootstrapList } from '../../../../src/cluster/map/bootstrap-list.ts';
import { defaults, type Config } from '../../../../src/config/config.ts';
import type { FormationState } from '../../../../src/core/ports/identity.ts';
import { planJoin } from '../../../../src/server/node/lifecycle/rejoin.ts';
import { checkStandalone, NotStandalone } from '../../../../src/server/node/lifecycle/standalone.ts';
import {
  noteEmpty,
  quarantineDirectory,
  type QuarantineKind,
} from '../../../../src/storage/directory/quarantine-directory.ts';
import { newIdentity, SimIdentity } from '../../../tools/simulator/world/disk-identity.ts';
import { bootstrap } from '../../../cluster/bootstrap/initial-members.ts';
import { config, identityOf, n1 } from '../quarantine/identities.ts';

const memberUrl = 'http://n4:7001';

function emptyDirectory(): string {
  const parent = fs.mkdtempSync(join(tmpdir(), 'flotilla-'));
  onTestFinished(() => fs.rmSync(parent, { recursive: true }));
  const directory = join(parent, 'data');
  fs.mkdirSync(directory);
  return directory;
}

function identityIn(formation: FormationState): SimIdentity {
  const self = { nodeId: n1, clusterName: 'demo', nonce: 'mine' };
  return new SimIdentity({ self, stored: { ...newIdentity, formation }, save: () => undefined });
}

const unformed = identityIn({ phase: 'unformed' });
const prepared = identityIn({
  phase: 'prepared',
  clusterId: 'c'.repeat(32),
  founding: encodeBootstrapList(bootstrap(3)),
});

async function quarantineAndDelete(directory: string, kind: QuarantineKind): Promise<void> {
  const { movedTo } = await quarantineDirectory(directory, {
    marker: { kind, reason: kind },
    wallMs: 0,
    setAsideMax: 1,
  });
  fs.rmSync(movedTo, { recursive: true });
}

const traces: Record<string, (directory: string) => unknown> = {
  'a quarantined directory without its note': (directory) =>
    fs.mkdirSync(`${directory}.damaged-2030-01-01T00-00-00.000Z`),
  'the note of a quarantined directory that was deleted': (directory) => quarantineAndDelete(directory, 'damaged'),
  'the note of a stale copy that was deleted': (directory) => quarantineAndDelete(directory, 'old copy'),
  'the note that it has found its cluster running': (directory) => noteEmpty(directory, 0, [memberUrl]),
};

describe('an initial member without a cluster', () => {
  const waiting = { advice: expect.stringContaining('will not bootstrap') as string };

  function plan(dataDir: string, joinAt?: readonly string[], identity = unformed) {
    return planJoin({ config: { ...defaults, ...config, dataDir } as Config, identity, joinAt });
  }

  test('may bootstrap in an empty directory', () => {
    expect(plan(emptyDirectory())).toBeUndefined();
  });

  test.each(Object.entries(traces))('waits to rejoin if it has %s', async (_, leaveTrace) => {
    const directory = emptyDirectory();
    await leaveTrace(directory);
    expect(plan(directory)).toMatchObject(waiting);
    expect(plan(directory, undefined, prepared)).toMatchObject(waiting);
  });

  test('waits to rejoin once it has met its cluster', () => {
    expect(plan(emptyDirectory(), [memberUrl])).toMatchObject(waiting);
  });
});

describe('a standalone node', () => {
  test('accepts an empty directory, and that of a sole member', () => {
    const founding = encodeBootstrapList(bootstrap(1));
    const soleMember = identityIn({ phase: 'formed', clusterId: 'c'.repeat(32), founding });
    expect(() => checkStandalone(emptyDirectory(), unformed)).not.toThrow();
    expect(() => checkStandalone(emptyDirectory(), soleMember)).not.toThrow();
  });

  test('refuses the directory of a member of a larger cluster', () => {
    expect(() => checkStandalone(emptyDirectory(), identityOf())).toThrow('belongs to a cluster with n2, n3');
  });

  test.each(Object.entries(traces))('does not bootstrap if it has %s', async (_, leaveTrace) => {
    const directory = emptyDirectory();
    await leaveTrace(directory);
    expect(() => checkStandalone(directory, unformed)).toThrow(NotStandalone);
  });
});
