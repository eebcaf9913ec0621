/** The rules by which a host counts closed time and ends the leases of other stores. The node is a fake. */
import fs from 'node:fs';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { defaults } from '../../src/config/config.ts';
import { decodeCommand } from '../../src/core/kv/command.ts';
import { parseLeaseId } from '../../src/core/kv/leases.ts';
import { countClosedTime, updateMark } from '../../src/embedded/closed-time.ts';
import { LeaseHolders } from '../../src/embedded/lease-holders.ts';
import { LeaseJournal } from '../../src/embedded/lease-journal.ts';
import { runPath } from '../../src/embedded/rendezvous.ts';
import type { RunningNode } from '../../src/server/node/node.ts';
import type { ServicePorts } from '../../src/server/service/backend.ts';
import type { ClockMark } from '../../src/storage/directory/identity.ts';
import { VirtualClock } from '../cluster/virtual-clock.ts';
import { skipWithout } from '../system.ts';
import { scratchDirectory } from './application.ts';

afterEach(() => void vi.restoreAllMocks());

describe('the time that a store was closed', () => {
  const hourMs = 3_600_000;

  /** A store with one partition, which has been opened once. Only the wall clock moves. */
  function openedStore() {
    const wallClock = vi.spyOn(Date, 'now').mockReturnValue(0);
    let mark: ClockMark | undefined;
    let logTime = 0;
    const logClock = { now: () => logTime, advanceTo: (time: number) => (logTime = time) };
    const node = {
      identity: { clockMark: () => mark, saveClockMark: (saved: ClockMark) => (mark = saved) },
      servicePorts: { backend: { partitions: () => [1], layout: () => ({ partitions: [{ id: 1 }] }) } },
      replica: () => ({ leads: true, logClock }),
    } as unknown as RunningNode['internals'];
    /** Returns the log time in hours. */
    const openAt = (hours: number, { isTakeover = false } = {}): number => {
      wallClock.mockReturnValue(hours * hourMs);
      countClosedTime(node, { isTakeover });
      return logTime / hourMs;
    };
    const setClockWhileOpen = (hours: number): void => {
      wallClock.mockReturnValue(hours * hourMs);
      updateMark(node);
    };
    openAt(0);
    return { openAt, setClockWhileOpen };
  }

  it('adds up, and never runs backwards', () => {
    const { openAt } = openedStore();
    expect([openAt(2), openAt(-24), openAt(-23)]).toEqual([2, 2, 3]);
  });

  it('does not include a change of the clock while it was open', () => {
    const { openAt, setClockWhileOpen } = openedStore();
    setClockWhileOpen(4);
    expect(openAt(6)).toBe(2);
  });

  it('does not include the correction of a clock that was set back', () => {
    const { openAt } = openedStore();
    expect([openAt(-1000), openAt(1)]).toEqual([0, 1]);
  });

  it('does not include the correction of a clock that was set back twice', () => {
    const { openAt } = openedStore();
    expect([openAt(-1000), openAt(-2000), openAt(1)]).toEqual([0, 0, 1]);
  });

  it('is not read from the wall clock in a takeover', () => {
    const { openAt } = openedStore();
    expect(openAt(4, { isTakeover: true })).toBeCloseTo(0, 1);
  });
});

describe('the leases of a store', () => {
  let directory: string;
  beforeEach(() => {
    skipWithout('Unix sockets');
    directory = scratchDirectory();
    fs.mkdirSync(runPath(directory), { recursive: true });
  });

  function journalWith(...ids: string[]): LeaseJournal {
    const journal = new LeaseJournal(directory, () => undefined);
    onTestFinished(() => journal.close());
    for (const id of ids) journal.keep(id);
    return journal;
  }

  function filesEndingIn(extension: string): string[] {
    return fs.readdirSync(runPath(directory)).filter((name) => name.endsWith(extension));
  }

  /** The leases that a new host ends. */
  async function endedByHost(): Promise<unknown[]> {
    const ended: unknown[] = [];
    const execute = ({ body }: { readonly body: Buffer }) => {
      ended.push(...(decodeCommand(body).command as { ids: readonly unknown[] }).ids);
      return Promise.resolve({ type: 'done', result: { type: 'leases', records: [] } });
    };
    const backend = { layout: () => ({ partition: () => ({}) }), execute };
    const ports = { backend, clock: new VirtualClock(), limits: defaults.limits } as unknown as ServicePorts;
    const holders = new LeaseHolders(directory, ports);
    await holders.endLeasesOf((await holders.survey()).gone);
    return ended;
  }

  it('end only once it has closed, even if it had no lease for a while', async () => {
    const journal = journalWith('1-1');
    journal.abandon('1-1');
    journal.keep('1-2');
    expect(await endedByHost()).toEqual([]);
    journal.close();
    expect(await endedByHost()).toEqual([parseLeaseId('1-2')]);
  });

  it('do not end with it if a living store has resumed them', async () => {
    journalWith('1-1', '1-2', '1-3').close();
    journalWith('1-2');
    journalWith('1-3');
    expect(await endedByHost()).toEqual([parseLeaseId('1-1')]);
  });

  it('are recorded only once its socket shows that it lives', () => {
    const { renameSync } = fs;
    const socketsAtCreation: number[] = [];
    vi.spyOn(fs, 'renameSync').mockImplementation((from, to) => {
      socketsAtCreation.push(filesEndingIn('.sock').length);
      renameSync(from, to);
    });
    journalWith('1-1');
    expect(socketsAtCreation).toEqual([1]);
  });

  it('do not end with it if they were abandoned after its journal could not be rewritten', async () => {
    const journal = journalWith('1-1', '1-2');
    const replace = vi.spyOn(fs, 'renameSync').mockImplementation(() => {
      throw new Error('the disk is full');
    });
    for (let revision = 3; replace.mock.calls.length === 0; revision += 1) {
      journal.keep(`1-${revision}`);
      journal.ended(`1-${revision}`);
    }
    journal.abandon('1-1');
    journal.close();
    expect(await endedByHost()).toEqual([]);
  });

  it('do not end with it if its journal could not record that they were abandoned', async () => {
    const journal = journalWith('1-1');
    vi.spyOn(fs, 'appendFileSync').mockImplementation(() => {
      throw new Error('the disk is full');
    });
    journal.keep('1-2');
    journal.abandon('1-1');
    journal.close();
    expect(await endedByHost()).toEqual([]);
  });
});
