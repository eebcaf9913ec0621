import { bytes, GiB, integer, KiB, MiB, milliseconds, minuteMs, section } from '../declaration.ts';

const description =
  'Connections between nodes. Each peer has two lanes: one for Raft messages and requests, and a bulk lane for ' +
  'snapshots.';

export const transport = section(description, {
  peerQueueBytesMax: bytes({
    default: 32 * MiB,
    range: [MiB, 4 * GiB],
    public: true,
    description:
      'Data queued per peer and lane before messages are dropped and requests fail. At least ' +
      '`transport.frameBytesMax`.',
  }),
  frameBytesMax: bytes({
    default: 8 * MiB,
    range: [64 * KiB, 256 * MiB],
    public: true,
    description:
      'Payload of one frame. At least `limits.commandBytesMax` plus the larger of `raft.appendBytesMax` and ' +
      '`snapshots.chunkBytes`.',
  }),
  connectTimeoutMs: milliseconds({
    default: 1000,
    range: [10, minuteMs],
    description: 'Timeout for opening a connection.',
  }),
  handshakeTimeoutMs: milliseconds({
    default: 2000,
    range: [10, minuteMs],
    description: 'Timeout of the handshake.',
  }),
  silenceTimeoutMs: milliseconds({
    default: 3000,
    range: [50, 10 * minuteMs],
    public: true,
    description: 'Time without input before a connection is closed. At least 3 heartbeat intervals.',
  }),
  reconnectDelayMsMin: milliseconds({
    default: 20,
    range: [1, minuteMs],
    description: 'Initial delay before reconnecting.',
  }),
  reconnectDelayMsMax: milliseconds({
    default: 1000,
    range: [1, 10 * minuteMs],
    description: 'Longest delay before reconnecting. At least `transport.reconnectDelayMsMin`.',
  }),
  pendingConnectionsMax: integer({
    default: 64,
    range: [1, 65_536],
    description:
      'Unfinished inbound handshakes and, separately, connections from nodes without a cluster. Capped at 1/16 of ' +
      'the open file limit.',
  }),
  requestsMax: integer({
    default: 4096,
    range: [1, 1_048_576],
    description: 'Requests in flight per peer, lane and direction.',
  }),
  pingIntervalMs: milliseconds({
    default: 1000,
    range: [10, minuteMs],
    description: 'Interval between pings. Keep it well below `transport.silenceTimeoutMs`.',
  }),
  controlReserveBytes: bytes({
    // Entries and values must not crowd these messages out.
    default: 256 * KiB,
    range: [KiB, 64 * MiB],
    description: 'Extra queue space for votes, heartbeats and small responses.',
  }),
  smallAnswerBytesMax: bytes({
    // Meant to fit write results, not values.
    default: 4 * KiB,
    range: [0, 64 * KiB],
    description: 'Largest response that may use `transport.controlReserveBytes`.',
  }),
  coalesceBytesMax: bytes({
    default: 64 * KiB,
    range: [KiB, 64 * MiB],
    description: 'Size up to which messages share a frame.',
  }),
  helloBytesMax: bytes({
    default: 4 * KiB,
    range: [256, 64 * KiB],
    description: 'Size of a frame during the handshake.',
  }),
  bulkIdleMs: milliseconds({
    // Checked at each ping. It should outlast the pauses in a snapshot transfer.
    default: 10_000,
    range: [10, 10 * minuteMs],
    description: 'Idle time before a bulk connection is closed. At least `snapshots.chunkTimeoutMs`.',
  }),
  bulkSpareBytesMax: bytes({
    // Enough for a few snapshot chunks.
    default: 4 * MiB,
    range: [0, 256 * MiB],
    description: 'Receive buffers that a bulk connection keeps for reuse.',
  }),
});
