/**
 * Spread into the options of a scan, page or count that needs no single instant, because it only suggests work or its
 * results are checked in another way. On a busy range, finding an instant would briefly pause all writes of the cluster.
 * Each part of such a read is still linearizable, and a key that exists throughout appears exactly once.
 */
export const latest = { consistency: 'latest' } as const;
