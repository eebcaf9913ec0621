import {
  bytes,
  dayMs,
  GiB,
  integer,
  KiB,
  MiB,
  milliseconds,
  minuteMs,
  positiveNumber,
  section,
} from '../declaration.ts';

const description =
  'Placement of replicas as nodes join and leave. The controller runs on the leader of the metadata group and uses ' +
  "that node's settings.";

export const placement = section(description, {
  weight: positiveNumber({
    default: 1,
    max: 1000,
    public: true,
    description: "This node's share of replicas relative to other nodes. It is read when the node joins.",
  }),
  virtualNodes: integer({
    default: 64,
    range: [1, 4096],
    description:
      'Points on the placement ring for a node of weight 1. More points give a more even first placement but take ' +
      'longer.',
  }),
  replaceDownAfterMs: milliseconds({
    default: 300_000,
    range: [1000, 30 * dayMs],
    public: true,
    description:
      "Downtime after which a node's replicas are rebuilt on other nodes. That copies all its data, so allow " +
      'enough time for a reboot or kernel upgrade.',
  }),
  evenLeadersAfterMs: milliseconds({
    default: 60_000,
    range: [0, dayMs],
    description:
      'Leaders are balanced after this long with no election and no member down, and checked again every five such ' +
      'periods. Keep it above the gap between two nodes in a rolling restart. With 0, leaders are balanced only at ' +
      'the end of a rebalance.',
  }),
  movesMax: integer({
    default: 2,
    range: [1, 1024],
    description: 'Concurrent replica moves in the cluster.',
  }),
  moveBytesPerSecondMax: bytes({
    default: 16 * MiB,
    range: [64 * KiB, 64 * GiB],
    public: true,
    description:
      'Snapshot data that this node sends per second, for moves and lagging followers together. The limit leaves ' +
      'bandwidth for client requests.',
  }),
  stepMs: milliseconds({
    default: 50,
    range: [1, minuteMs],
    description: 'Interval between controller passes while there is work in progress.',
  }),
  idleStepMs: milliseconds({
    default: 1000,
    range: [1, minuteMs],
    description: 'Interval between controller passes while it is idle.',
  }),
  stepTimeoutMs: milliseconds({
    default: 2000,
    range: [10, minuteMs],
    description: "Time for a partition's leader to respond to one step of a move before the step is retried.",
  }),
  contactTimeoutMs: milliseconds({
    default: 3000,
    range: [10, minuteMs],
    description: 'Time within which a joining node must be reachable.',
  }),
  mapPollMs: milliseconds({
    default: 5000,
    range: [10, 10 * minuteMs],
    description: 'Interval at which a node polls for a newer partition map, in addition to being notified.',
  }),
  mapTimeoutMs: milliseconds({
    default: 2000,
    range: [10, minuteMs],
    description: 'Timeout of a request for the partition map.',
  }),
  mapSaveDelayMs: milliseconds({
    default: 500,
    range: [0, minuteMs],
    description:
      'Delay before a changed partition map is saved for the next start, so that several changes share one write. ' +
      'New members and replication factors are saved at once.',
  }),
});
