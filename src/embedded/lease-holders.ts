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

/** The errors that are about this process or the machine, and not about one file. */
const shortageCodes: readonly unknown[] = ['EMFILE', 'ENFILE', 'ENOMEM'];

/** A read that times out is repeated from its start, so with a request's deadline a slow machine would never finish. */
const pageTimeoutMs = 600_000;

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
      if (probed === 'gone' || probed instanceof Error) continue;
      this.#connected.add(path);
      probed.on('close', () => this.#connected.delete(path)).resume();
    }
    return { gone, hasLiving: gone.length < journals.length };
  }

  /**
   * Returns false if it has to be repeated. A journal stays until its leases have ended, so a later survey or host
   * repeats what fails here. An unreadable one stays too, and its leases expire.
   */
  async endLeasesOf(gone: readonly string[]): Promise<boolean> {
    const readable = gone.flatMap((path) => {
      const ids = readJournal(path);
      return ids === undefined ? [] : { path, ids };
    });
    if (readable.length === 0) return true;
    const ids = new Set(readable.flatMap((journal) => journal.ids));
    // Safety: a living store may have resumed one of them.
    const others = this.#journals().filter((path) => !gone.includes(path));
    for (const id of others.flatMap((path) => readJournal(path) ?? [])) ids.delete(id);
    for (const [home, group] of byPartition([...ids].map(parseLeaseId), (id) => [id.home])) {
      for (let at = 0; at < group.length; at += operationsMax) {
        const partitions = this.#partitions();
        if (!partitions.exists(home)) break;
        const step = { step: 'end', ids: group.slice(at, at + operationsMax), owner: undefined } as const;
        const ended = await partitions.write(home, step);
        if (isRefusal(ended)) return ended.code === 'restoring';
        // `removeExpired` or the partition's leader finishes a cleanup that fails.
        if (ended.records.length > 0) await cleanUp(partitions, home, ended.records);
      }
    }
    for (const { path } of readable) removeFiles(`${path}.sock`, `${path}.leases.new`, `${path}.leases`);
    return true;
  }

  /**
   * Works on the leases that have expired or ended but still have their record, and so may have keys. Returns true only
   * if it found none. Their timers would do the same, but let the first reads see those keys.
   */
  async removeExpired(): Promise<boolean> {
    const results = await Promise.all(this.#ports.backend.partitions().map((home) => this.#removeExpiredIn(home)));
    return results.every(Boolean);
  }

  async #removeExpiredIn(home: number): Promise<boolean> {
    const limits = { ...this.#ports.limits, requestTimeoutMsDefault: pageTimeoutMs };
    const reaper = new LeaseReaper({ ...this.#ports, limits });
    let isClean = true;
    for (let after: number | undefined = 0; after !== undefined;) {
      const page = await this.#partitions().records(home, { type: 'list', after, limit: operationsMax });
      // A partition that is being restored serves no reads, and only a client can end that state.
      if (isRefusal(page)) return page.code === 'restoring';
      const own = page.records.filter(({ id }) => id.home === home);
      const due = own.filter(({ state, expiresAt }) => state === 'ended' || expiresAt <= page.logTime);
      await reaper.reap(home, due);
      isClean &&= due.length === 0;
      after = page.records[operationsMax - 1]?.revision;
    }
    return isClean;
  }

  /** Each has a deadline of its own. */
  #partitions(): LeasePartitions {
    const { clock, limits } = this.#ports;
    return new LeasePartitions(this.#ports, clock.monotonicMs() + limits.requestTimeoutMsDefault);
  }

  #journals(): string[] {
    const folder = runPath(this.#directory);
    const files = unlessShortage(() => fs.readdirSync(folder)) ?? [];
    const names = files.flatMap((name) => /^\w+(?=\.leases$)/.exec(name) ?? []);
    return names.map((name) => runPath(this.#directory, name));
  }
}

/** Undefined if the file is missing or unreadable. */
function readJournal(path: string): string[] | undefined {
  return unlessShortage(() => [...leasesIn(fs.readFileSync(`${path}.leases`, 'latin1'))]);
}

/** Returns undefined if the file is at fault. Throws after a shortage, from which nothing may be concluded. */
function unlessShortage<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (shortageCodes.includes((error as NodeJS.ErrnoException).code)) throw error;
    return undefined;
  }
}
