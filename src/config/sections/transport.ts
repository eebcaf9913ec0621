import { bytes, GiB, integer, KiB, MiB, milliseconds, minuteMs, section } from '../declaration.ts';

const description =
  'Connections between nodes. Each peer has two lanes: one for Raft messages and requests, and a bulk lane for ' +
  'snapshots.';

export const transport = section(description, {
  peerQueueBytesMax: bytes({
    default: 32 * MiB,
    range: [MiB, 4 * GiB],
    description:
      'Data queued per peer and lane. Beyond it, messages are dropped and requests fail. At least ' +
      '`transport.frameBytesMax`.',
  }),
  frameBytesMax: bytes({
    default: 8 * MiB,
    range: [64 * KiB, 256 * MiB],
    description:
      'Payload size of one frame. At least `limits.commandBytesMax` plus the larger of `raft.appendBytesMax` and ' +
      '`snapshots.chunkBytes`.',
  }),
  connectTimeoutMs: milliseconds({
    default: 1000,
    range: [10, minuteMs],
    description: 'Timeout for opening a connection to a peer.',
  }),
  handshakeTimeoutMs: milliseconds({
    default: 2000,
    range: [10, minuteMs],
    description: 'Timeout for the handshake on a new connection.',
  }),
  silenceTimeoutMs: milliseconds({
    default: 3000,
    range: [50, 10 * minuteMs],
    description: 'A connection that receives nothing for this long is closed as dead. At least 3 heartbeat intervals.',
  }),
  reconnectDelayMsMin: milliseconds({
    default: 20,
    range: [1, minuteMs],
    description: 'Initial delay before reconnecting to a peer.',
  }),
  reconnectDelayMsMax: milliseconds({
    default: 1000,
    range: [1, 10 * minuteMs],
    description: 'Longest delay between reconnection attempts. At least `transport.reconnectDelayMsMin`.',
  }),
  pendingConnectionsMax: integer({
    default: 64,
    range: [1, 65_536],
    description:
      'Inbound connections that have not completed the handshake and, separately, connections from unknown nodes ' +
      'without a cluster. Capped at 1/16 of the open file limit.',
  }),
  requestsMax: integer({
    default: 4096,
    range: [1, 1_048_576],
    description: 'Requests in flight per peer, lane and direction.',
  }),
  pingIntervalMs: milliseconds({
    default: 1000,
    range: [10, minuteMs],
    description: 'Interval between pings to each peer. Keep it well below `transport.silenceTimeoutMs`.',
  }),
  controlReserveBytes: bytes({
    default: 256 * KiB,
    range: [KiB, 64 * MiB],
    description:
      'Queue space beyond `transport.peerQueueBytesMax` for votes, heartbeats and small responses, so that entries ' +
      'and values cannot crowd them out.',
  }),
  smallAnswerBytesMax: bytes({
    default: 4 * KiB,
    range: [0, 64 * KiB],
    description:
      'Largest response that may use `transport.controlReserveBytes`. It is meant to fit write results, not values.',
  }),
  coalesceBytesMax: bytes({
    default: 64 * KiB,
    range: [KiB, 64 * MiB],
    description: 'Messages to one peer share a frame up to this size. A larger message gets its own frame.',
  }),
  helloBytesMax: bytes({
    default: 4 * KiB,
    range: [256, 64 * KiB],
    description: 'Size of a frame before the handshake is complete.',
  }),
  bulkIdleMs: milliseconds({
    default: 10_000,
    range: [10, 10 * minuteMs],
    description:
      'Idle time after which a bulk connection is closed, checked at each ping. It should outlast the pauses in a ' +
      'snapshot transfer. At least `snapshots.chunkTimeoutMs`.',
  }),
  bulkSpareBytesMax: bytes({
    default: 4 * MiB,
    range: [0, 256 * MiB],
    description: 'Receive buffers that a bulk connection keeps for reuse, enough for a few snapshot chunks.',
  }),
});
