/** A sender and receivers of snapshots over a network and storages in memory, on virtual time. */
import { defaults } from '../../../src/config/config.ts';
import { encodeConfiguration } from '../../../src/core/raft/configuration.ts';
import type { Configuration, ReplicaId, Term } from '../../../src/core/raft/types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { InstallOutcome, SnapshotWanted, StagedSnapshot } from '../../../src/core/ports/snapshot.ts';
import type { DiskSize } from '../../../src/cluster/snapshot/copy-size.ts';
import { SnapshotReceiver, type SnapshotReceiverOptions } from '../../../src/cluster/snapshot/snapshot-receiver.ts';
import { SnapshotSender } from '../../../src/cluster/snapshot/snapshot-sender.ts';
import type { SnapshotOutcome, SnapshotTarget } from '../../../src/cluster/snapshot/transfer-link.ts';
import { VirtualClock } from '../virtual-clock.ts';
import { Source, Staging } from './snapshot-fakes.ts';
import { serve } from '../../network/rpc/serve.ts';

export const p1 = 1 as PartitionId;
export const n1 = 'n1' as NodeId;
export const n2 = 'n2' as NodeId;
export const n3 = 'n3' as NodeId;

export const limits = {
  ...defaults.snapshots,
  chunkBytes: 1000,
  pauseFactor: 0,
  bytesPerSecondMax: 1_000_000,
  windowBytesMax: 8 * 1024 * 1024,
  transfersMax: 2,
  chunkTimeoutMs: 100,
  resumeMs: 2000,
  retryDelayMs: 50,
};

const founders: Configuration = {
  voters: [1, 2, 3] as ReplicaId[],
  votersOutgoing: [],
  learners: [],
  replicaIdMax: 3 as ReplicaId,
  generation: 1,
  hosts: new Map([1, 2, 3].map((id) => [id as ReplicaId, `n${id}`])),
};
export const founding = encodeConfiguration(founders);

/** A receiving node. `installed` lists the snapshots that its replica installed. */
export class Receiving {
  readonly staging: Staging;
  readonly installed: (StagedSnapshot & { state: Map<string, string> })[] = [];
  wanted: SnapshotWanted = { type: 'yes' };
  /** Advanced by snapshots or by the test. */
  readonly appliedIndex = new Map<PartitionId, number>();
  /** Free disk space. */
  roomBytes = Infinity;
  receivedBytes = 0;
  readonly storageConfig = { compression: false, writeBufferBytes: 0 };
  installs: InstallOutcome = 'installed';
  installMs = 1;
  receiver: SnapshotReceiver;
  readonly #clock: VirtualClock;

  constructor(clock: VirtualClock) {
    this.#clock = clock;
    this.staging = new Staging(clock);
    this.receiver = this.#start();
  }

  /** Restarts the process. Staged data stays on its disk. */
  restart(): void {
    this.receiver.stop();
    this.staging.kept = new Set(this.staging.staged.keys());
    this.receiver = this.#start();
  }

  #start(): SnapshotReceiver {
    const options: SnapshotReceiverOptions = {
      clock: this.#clock,
      limits: { ...limits, nameBytesMax: 100, recordsBytesMax: 4000 },
      storage: this.staging,
      storageConfig: this.storageConfig,
      disk: {
        refusal: (bytes) => (bytes > this.roomBytes ? `no room for ${bytes} bytes` : undefined),
        received: (bytes) => (this.receivedBytes += bytes),
      },
      wants: ({ partition, index }) =>
        this.wanted.type === 'yes' && index <= (this.appliedIndex.get(partition) ?? 0)
          ? { type: 'not_needed' }
          : this.wanted,
      install: async (staged) => {
        await new Promise<void>((resolve) => this.#clock.after(this.installMs, resolve));
        if (this.installs !== 'installed') return this.installs;
        this.installed.push({ ...staged, state: new Map(this.staging.staged.get(staged.partition)) });
        this.appliedIndex.set(staged.partition, staged.request.index);
        return 'installed';
      },
    };
    return new SnapshotReceiver(options);
  }
}

export interface Sent {
  readonly to: NodeId;
  readonly kind: string;
  readonly payload: Readonly<Record<string, unknown>>;
  readonly at: number;
}

/** The fate of one request. With `late`, it arrives that long after the sender timed out or lost the connection. */
export type Fate = 'arrives' | 'lost' | 'answer_lost' | 'twice' | 'cut' | { readonly lateMs: number };

export class World {
  readonly clock = new VirtualClock();
  readonly nodes = new Map<NodeId, Receiving>();
  readonly sources = new Map<PartitionId, Source>();
  readonly sent: Sent[] = [];
  fate: (sent: Sent) => Fate = () => 'arrives';
  /** What the sender's transport has measured. */
  roundTripMs: number | undefined;
  /** What the sender's state takes on its disk. */
  diskSize: DiskSize | undefined;
  /** Unacknowledged chunks by receiver: the current number and the peak. */
  chunksUnderWay = 0;
  chunksUnderWayMax = 0;
  readonly outcomes: SnapshotOutcome[] = [];
  readonly sender: SnapshotSender;

  constructor(overrides: Partial<typeof limits> = {}) {
    this.sender = this.newSender(n1, overrides);
    for (const node of [n2, n3]) this.nodes.set(node, new Receiving(this.clock));
  }

  newSender(node: NodeId, overrides: Partial<typeof limits> = {}): SnapshotSender {
    return new SnapshotSender({
      clock: this.clock,
      limits: { ...limits, ...overrides },
      request: (to, kind, payload, timeoutMs) =>
        this.#request(node, { to, kind, payload: payload as Sent['payload'] }, timeoutMs),
      roundTripMs: () => this.roundTripMs,
      openSnapshot: (partition) => this.source(partition).open(),
      diskSize: () => Promise.resolve(this.diskSize),
      lacks: () => true,
      bootstrapConfiguration: () => founding,
    });
  }

  source(partition: PartitionId = p1, keys = 40): Source {
    const source = this.sources.get(partition) ?? new Source(this.clock, keys);
    this.sources.set(partition, source);
    return source;
  }

  node(name: NodeId = n2): Receiving {
    return this.nodes.get(name)!;
  }

  send(change: { partition?: PartitionId; term?: number; replicaId?: number; nodeId?: NodeId } = {}): boolean {
    return this.sender.send(target(change), (outcome) => this.outcomes.push(outcome));
  }

  kinds(): string[] {
    return this.sent.map(({ kind }) => kind.replace('snapshot.', ''));
  }

  openSnapshots(): number {
    return [...this.sources.values()].reduce((sum, { opened, closed }) => sum + opened - closed, 0);
  }

  async #request(from: NodeId, what: Omit<Sent, 'at'>, timeoutMs: number): Promise<unknown> {
    const { to, kind, payload } = what;
    const sent: Sent = { ...what, at: this.clock.monotonicMs() };
    this.sent.push(sent);
    const fate = this.fate(sent);
    if (kind === 'snapshot.chunk') this.chunksUnderWay += 1;
    this.chunksUnderWayMax = Math.max(this.chunksUnderWayMax, this.chunksUnderWay);
    try {
      return await new Promise((resolve, reject) => {
        const fail = (reason: string) =>
          reject(Object.assign(new Error(reason), { type: 'request_failure', sent: true, reason }));
        this.clock.after(timeoutMs, () => fail(`no answer within ${timeoutMs} ms`));
        if (fate === 'cut') return fail('connection lost');
        if (fate === 'lost') return;
        const deliver = async () => {
          // As on the bulk lane, the bytes are read from the sender's memory and only lent to the receiver.
          const lent = structuredClone(payload);
          const answer = await serve(this.node(to).receiver, kind, lent, from);
          for (const part of Object.values(lent)) if (part instanceof Uint8Array) part.fill(0xdb);
          if (fate !== 'answer_lost') this.clock.after(1, () => resolve(answer));
        };
        this.clock.after(typeof fate === 'object' ? fate.lateMs : 1, () => void deliver());
        if (fate === 'twice') this.clock.after(2, () => void deliver());
      });
    } finally {
      if (kind === 'snapshot.chunk') this.chunksUnderWay -= 1;
    }
  }
}

export function target(
  change: { partition?: PartitionId; term?: number; replicaId?: number; nodeId?: NodeId } = {},
): SnapshotTarget {
  const { partition = p1, term = 5, replicaId = 2, nodeId = n2 } = change;
  return {
    partition,
    from: 1 as ReplicaId,
    to: { replicaId: replicaId as ReplicaId, nodeId },
    term: term as Term,
  };
}
