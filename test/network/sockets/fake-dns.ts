/** Replaces DNS for one test. A name without a record hangs until it gets one. */
import dns from 'node:dns';
import { isIP } from 'node:net';
import { onTestFinished, vi } from 'vitest';
import { hostNames } from '../../../src/base/host-names.ts';
import { lookUpLocally } from '../../../src/base/system-lookup.ts';

/** Addresses, or an error code. */
type DnsRecord = readonly string[] | 'EAI_AGAIN' | 'ENOTFOUND';

export class FakeDns {
  /** The name of every lookup so far. */
  readonly lookups: string[] = [];
  readonly #records = new Map<string, DnsRecord>();
  readonly #hanging = new Set<() => void>();

  static install(records: Readonly<Record<string, DnsRecord>> = {}): FakeDns {
    const fake = new FakeDns();
    for (const [host, record] of Object.entries(records)) fake.set(host, record);
    hostNames.use(fake.lookUp);
    // A socket that bypasses `hostNames` must not reach the machine's resolver.
    const { lookup } = dns;
    const spy = vi.spyOn(dns, 'lookup').mockImplementation(((host: string, options: object, done: Callback) => {
      if (isIP(host) !== 0) return lookup(host, options as dns.LookupAllOptions, done);
      const recordOf = (address: string): dns.LookupAddress => ({ address, family: isIP(address) });
      fake.lookUp(host).then((all) => done(null, all.map(recordOf)), done);
    }) as typeof dns.lookup);
    onTestFinished(() => {
      spy.mockRestore();
      hostNames.use(lookUpLocally);
    });
    return fake;
  }

  set(host: string, record: DnsRecord | undefined): void {
    if (record === undefined) this.#records.delete(host);
    else this.#records.set(host, record);
    for (const retry of this.#hanging) retry();
  }

  count(host: string): number {
    return this.lookups.filter((name) => name === host).length;
  }

  readonly lookUp = (host: string): Promise<readonly string[]> => {
    this.lookups.push(host);
    return new Promise((resolve, reject) => {
      const answer = (): void => {
        const record = this.#records.get(host);
        if (record === undefined) return;
        this.#hanging.delete(answer);
        if (typeof record === 'string') reject(Object.assign(new Error(record), { code: record }));
        else resolve(record);
      };
      this.#hanging.add(answer);
      answer();
    });
  };
}

type Callback = (error: unknown, records?: dns.LookupAddress[]) => void;
