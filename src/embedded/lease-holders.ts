/** Runs on the host, and ends the leases of stores that are gone, according to their journals (`lease-journal.ts`). */
import fs from 'node:fs';
import { operationsMax } from '../api/limits.ts';
import { probeUnix } from '../network/sockets/unix.ts';
import type { ServicePorts } from '../server/service/backend.ts';
import { cleanUp } from '../server/service/leases/cleanup.ts';
import { parseLeaseId } from '../server/service/leases/leases.ts';
import { byPartition, LeasePartitions } from '../server/service/leases/partitions.ts';
import { LeaseReaper } from '../server/service/leases/reaper.ts';
import { isRefusal } from '../server/service/refusal.ts';
import { leasesIn } from './lease-journal.ts';
import { removeFiles, runPath } from './rendezvous.ts';

export class LeaseHolders {
  readonly #directory: string;
  readonly #ports: ServicePorts;
  /** The journals, by path without extension, whose store has an open connection from this host. */
  readonly #connected = new Set<string>();

  constructor(directory: string, ports: ServicePorts) {
    this.#directory = directory;
    this.#ports = ports;
  }

  /** Finds the stores that are gone, and whether any other may live. */
  async survey(): Promise<{ readonly gone: readonly string[]; readonly hasLiving: boolean }> {
    const journals = this.#journals();
    const gone: string[] = [];
    for (const path of journals.filter((one) => !this.#connected.has(one))) {
      const probed = await probeUnix(`${path}.sock`);
      if (probed === 'gone') gone.push(path);
      if (typeof probed === 'string') continue;
      this.#connected.add(path);
      probed.on('close', () => this.#connected.delete(path)).resume();
    }
    return { gone, hasLiving: gone.length < journals.length };
  }

  /** A journal stays until its leases have ended, so a later survey or host repeats what fails here. */
  async endLeasesOf(gone: readonly string[]): Promise<void> {
    if (gone.length === 0) return;
    const ids = new Set(gone.flatMap(readJournal));
    // Safety: a living store may have resumed one of them.
    const others = this.#journals().filter((path) => !gone.includes(path));
    for (const id of others.flatMap(readJournal)) ids.delete(id);
    const partitions = this.#partitions();
    for (const [home, group] of byPartition([...ids].map(parseLeaseId), (id) => [id.home])) {
      for (let at = 0; at < group.length && partitions.exists(home); at += operationsMax) {
        const step = { step: 'end', ids: group.slice(at, at + operationsMax), owner: undefined } as const;
        const ended = await partitions.write(home, step);
        if (isRefusal(ended)) return;
        // The partition's leader finishes a cleanup that fails.
        if (ended.records.length > 0) await cleanUp(partitions, home, ended.records);
      }
    }
    for (const path of gone) removeFiles(`${path}.sock`, `${path}.leases.new`, `${path}.leases`);
  }

  /** Ends the leases that expired while the store was closed. Their timers would let the first reads see their keys. */
  async expireOverdue(): Promise<void> {
    const [partitions, reaper] = [this.#partitions(), new LeaseReaper(this.#ports)];
    const expireIn = async (home: number): Promise<void> => {
      for (let after: number | undefined = 0; after !== undefined;) {
        const page = await partitions.records(home, { type: 'list', after, limit: operationsMax });
        if (isRefusal(page)) return;
        const overdue = page.records.filter(({ id, expiresAt }) => id.home === home && expiresAt <= page.logTime);
        await reaper.reap(home, overdue);
        after = page.records[operationsMax - 1]?.revision;
      }
    };
    await Promise.all(this.#ports.backend.partitions().map(expireIn));
  }

  #partitions(): LeasePartitions {
    const { clock, limits } = this.#ports;
    return new LeasePartitions(this.#ports, clock.monotonicMs() + limits.requestTimeoutMsDefault);
  }

  #journals(): string[] {
    const names = fs.readdirSync(runPath(this.#directory)).flatMap((name) => /^\w+(?=\.leases$)/.exec(name) ?? []);
    return names.map((name) => runPath(this.#directory, name));
  }
}

/** A store that closes removes its journal. After any other error, nothing may be concluded. */
function readJournal(path: string): string[] {
  try {
    return [...leasesIn(fs.readFileSync(`${path}.leases`, 'latin1'))];
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}
