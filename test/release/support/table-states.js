/**
 * Edits that make the responses of one idle node show a state in which a command prints more tables or columns. Each
 * maps a route to a function that changes its JSON.
 */
const since = '2030-01-01T00:00:00.000Z';

export const zones = {
  '/v1/cluster': ({ nodes }) => nodes.forEach((node) => (node.labels = { zone: 'a' })),
};

export const roundTrips = {
  '/v1/cluster': ({ nodes }) => nodes.push({ ...nodes[0], id: 'n2' }),
  '/v1/cluster/stats': ({ nodes }) => (nodes[0].roundTripsMs = { n2: 40 }),
};

export const moveAndSplit = {
  '/v1/cluster/operations': ({ operations, partitioning }) => {
    const progress = { partition: 1, progress: 0.5, since };
    operations.push({ ...progress, reason: 'join', step: 'catch_up', lag: 2, from: [], to: ['n2'] });
    partitioning.splits.push({ ...progress, child: 2, step: 'copy' });
  },
};

export const busyPartition = {
  '/v1/cluster/history': ({ partitions }) => partitions.push({ id: 1, readsPerSecond: 1, writesPerSecond: 1 }),
};

export const load = {
  '/v1/cluster/top': (report) => {
    const rates = { costPerSecond: 1, callsPerSecond: 1, readBytesPerSecond: 1, writtenBytesPerSecond: 1 };
    const row = { ...rates, refusalsPerSecond: 0, operation: 'get', watches: 1, callers: [] };
    report.callers = [{ ...row, address: '127.0.0.1' }];
    report.keys = [{ ...row, key: 'a/key' }];
    report.ranges = [{ ...row, prefix: 'a/' }];
    report.watches = [{ ...row, prefix: 'a/' }];
  },
};
