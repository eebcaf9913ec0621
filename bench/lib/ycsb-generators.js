/**
 * The choices of YCSB's core workloads (Cooper et al., "Benchmarking Cloud Serving Systems with YCSB", 2010), with the
 * defaults of its `CoreWorkload`. `random` returns numbers from 0 to below 1.
 */

/** The share of each operation, and how a request picks its record. */
export const workloads = {
  a: { mix: { read: 0.5, update: 0.5 }, distribution: 'zipfian' },
  b: { mix: { read: 0.95, update: 0.05 }, distribution: 'zipfian' },
  c: { mix: { read: 1 }, distribution: 'zipfian' },
  d: { mix: { read: 0.95, insert: 0.05 }, distribution: 'latest' },
  e: { mix: { scan: 0.95, insert: 0.05 }, distribution: 'zipfian' },
  f: { mix: { read: 0.5, readModifyWrite: 0.5 }, distribution: 'zipfian' },
};

const theta = 0.99;
const scanLengthMax = 100;
/** YCSB scrambles ranks among ten billion items, whatever the number of records. Their zeta takes too long to sum. */
const scrambledItems = { count: 1e10, zeta: 26.46902820178302 };

/** Returns a function that picks the next `{ operation, number }`, with a `length` for a scan. */
export function requestsOf({ mix, distribution }, records, random) {
  const pickRecord = distributions[distribution](records, random);
  const shares = Object.entries(mix);
  return () => {
    let left = random();
    const [operation] = shares.find(([, share]) => (left -= share) < 0) ?? shares.at(-1);
    if (operation === 'insert') return { operation, number: records.reserve() };
    if (operation !== 'scan') return { operation, number: pickRecord() };
    return { operation, number: pickRecord(), length: 1 + Math.floor(random() * scanLengthMax) };
  };
}

const distributions = {
  /** A hash scatters the popular records over the loaded ones. */
  zipfian(records, random) {
    const ranks = new Zipfian(scrambledItems);
    const loaded = BigInt(records.loaded);
    return () => Number(fnvHash(ranks.pick(random())) % loaded);
  },
  /** The newest record is the most popular. */
  latest(records, random) {
    const ranks = new Zipfian();
    return () => {
      ranks.growTo(records.readable);
      return records.readable - 1 - ranks.pick(random());
    };
  },
};

/** The key of a record. Its hash makes consecutive inserts land all over the key space. */
export function recordKey(number) {
  return `user${fnvHash(number)}`;
}

/** Numbers the records. Inserts end in any order, and a request may only pick a record that exists. */
export class Records {
  /** All records below this number have been written. */
  readable;
  #reserved;
  #acknowledged = new Set();

  constructor(loaded) {
    this.loaded = loaded;
    this.readable = loaded;
    this.#reserved = loaded;
  }

  reserve() {
    this.#reserved += 1;
    return this.#reserved - 1;
  }

  acknowledge(number) {
    this.#acknowledged.add(number);
    while (this.#acknowledged.delete(this.readable)) this.readable += 1;
  }
}

/** Ranks from 0, by the method of Gray et al., "Quickly Generating Billion-Record Synthetic Databases", 1994. */
class Zipfian {
  #count;
  /** The sum of 1 / n^theta for n from 1 to the count. */
  #zeta;

  constructor({ count, zeta } = { count: 0, zeta: 0 }) {
    this.#count = count;
    this.#zeta = zeta;
  }

  growTo(count) {
    for (; this.#count < count; this.#count += 1) this.#zeta += (this.#count + 1) ** -theta;
  }

  pick(uniform) {
    const zetaOfTwo = 1 + 2 ** -theta;
    if (uniform * this.#zeta < 1) return 0;
    if (uniform * this.#zeta < zetaOfTwo) return 1;
    const eta = (1 - (2 / this.#count) ** (1 - theta)) / (1 - zetaOfTwo / this.#zeta);
    return Math.min(this.#count - 1, Math.floor(this.#count * (eta * uniform - eta + 1) ** (1 / (1 - theta))));
  }
}

/** The absolute value of the signed 64-bit FNV-1a hash of a number's eight bytes, lowest first. */
function fnvHash(number) {
  let hash = 0xcbf29ce484222325n;
  for (let rest = number, byte = 0; byte < 8; rest = Math.floor(rest / 256), byte += 1) {
    hash = BigInt.asIntN(64, (hash ^ BigInt(rest % 256)) * 0x100000001b3n);
  }
  return hash < 0n ? -hash : hash;
}
