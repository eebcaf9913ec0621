import {
  bytesPerSecond,
  dayMs,
  GiB,
  integer,
  KiB,
  MiB,
  milliseconds,
  minuteMs,
  oneOf,
  positiveNumber,
  section,
  setting,
  type Format,
} from '../declaration.ts';

const description =
  'Placement of replicas as nodes join and leave. The controller runs on the leader of the metadata group and uses ' +
  "that node's settings.";

const zones: Format = {
  reads: 'list',
  rangeText: 'zones',
  expected: 'a list of zone names, like ["a", "b"]',
  check: { type: 'array', items: { type: 'string', minLength: 1 } },
};

export const placement = section(description, {
  weight: positiveNumber({
    default: 1,
    max: 1000,
    public: true,
    description: "This node's relative share of replicas, read when it joins.",
  }),
  virtualNodes: integer({
    default: 64,
    range: [1, 4096],
    description: 'Points on the placement ring per unit of weight. More are more even, but slower.',
  }),
  replaceDownAfterMs: milliseconds({
    default: 300_000,
    range: [1000, 30 * dayMs],
    public: true,
    description:
      "Downtime before a node's replicas are rebuilt elsewhere. That copies all its data, so allow time for a reboot.",
  }),
  removalDelayMs: milliseconds({
    default: 0,
    range: [0, 600_000],
    public: true,
    description:
      'Time for which a drained node fails `/readyz` but still serves, so that load balancers drop it before its ' +
      'removal. Use the same value on all nodes.',
  }),
  leaders: oneOf(['spread', 'together'], {
    default: 'spread',
    public: true,
    description:
      'With `together`, one node leads all partitions as long as every node holds them all. Calls cost less, but one ' +
      'core does all leader work, and its crash pauses every partition. Use the same value on all nodes.',
  }),
  leaderZones: setting<readonly string[]>(zones, {
    default: [],
    public: true,
    description:
      'Leaders run on nodes whose `zone` label is in this list, while those nodes can lead. The order does not ' +
      'matter. Use the same value on all nodes.',
  }),
  evenLeadersAfterMs: milliseconds({
    // The balance is checked again every five such periods.
    default: 60_000,
    range: [0, dayMs],
    public: true,
    description:
      'Time without an election or a down member before leaders are balanced. Keep it above the gap between nodes ' +
      'in a rolling restart. With 0, only a rebalance does it.',
  }),
  movesMax: integer({
    default: 2,
    range: [1, 1024],
    public: true,
    description: 'Concurrent replica moves in the cluster.',
  }),
  moveBytesPerSecondMax: bytesPerSecond({
    // The limit leaves bandwidth for client requests.
    default: 16 * MiB,
    range: [64 * KiB, 64 * GiB],
    public: true,
    description:
      'Rate at which this node sends Raft snapshots, for moves and lagging followers together. It also paces splits.',
  }),
  stepMs: milliseconds({
    default: 50,
    range: [1, minuteMs],
    description: 'Interval between controller passes while busy.',
  }),
  idleStepMs: milliseconds({
    default: 1000,
    range: [1, minuteMs],
    description: 'Interval between controller passes while idle.',
  }),
  stepTimeoutMs: milliseconds({
    default: 2000,
    range: [10, minuteMs],
    description: 'Timeout of one step of a move.',
  }),
  contactTimeoutMs: milliseconds({
    default: 3000,
    range: [10, minuteMs],
    description: 'Time within which a joining node must be reachable.',
  }),
  mapPollMs: milliseconds({
    default: 5000,
    range: [10, 10 * minuteMs],
    description: 'Interval between polls for the partition map, besides notifications.',
  }),
  mapTimeoutMs: milliseconds({
    default: 2000,
    range: [10, minuteMs],
    description: 'Timeout of a request for the partition map.',
  }),
  mapSaveDelayMs: milliseconds({
    // Several changes then share one write.
    default: 500,
    range: [0, minuteMs],
    description: 'Delay before a changed map is saved. New members and replication factors are saved at once.',
  }),
});
