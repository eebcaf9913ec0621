/** The replicas and configurations of one partition, including replicas that have not started yet. */
import { ConfigurationFormatError, decodeConfiguration } from '../../../../../src/core/raft/configuration.ts';
import type { Configuration, Entry, LogIndex, ReplicaId, Term } from '../../../../../src/core/raft/types.ts';
import type { NodeId, PartitionId, ReplicaDescriptor } from '../../../../../src/core/ports/ids.ts';
import { Violation } from '../../violation.ts';
import { wrongStep } from './configuration-steps.ts';
import { entryName, type KnownEntry } from './entries.ts';
import { KnownConfiguration } from './known-configuration.ts';
import { ReplicaRecord } from './replica-record.ts';

export class Roster {
  readonly #partition: PartitionId;
  readonly #bootstrap: KnownConfiguration;
  readonly #intactVotersMin: number;
  readonly #replicas = new Map<ReplicaId, ReplicaRecord>();
  /** The highest id that any configuration has assigned, even one that was rolled back. */
  #replicaIdMax: number;

  constructor(partition: PartitionId, initialMembers: readonly ReplicaDescriptor[], intactVotersMin: number) {
    this.#partition = partition;
    this.#intactVotersMin = intactVotersMin;
    for (const { replicaId, nodeId } of initialMembers) {
      const replica = this.#recordOf(replicaId);
      replica.nodeId = nodeId;
      replica.name = nodeId;
    }
    const content = bootstrapConfiguration(initialMembers);
    const at = { index: 0 as LogIndex, term: 0 as Term, body: undefined, previous: undefined };
    this.#bootstrap = new KnownConfiguration({ ...at, content }, (replicaId) => this.#recordOf(replicaId));
    this.#replicaIdMax = content.replicaIdMax;
  }

  /** All replicas that have started or that a configuration names. */
  all(): Iterable<ReplicaRecord> {
    return this.#replicas.values();
  }

  /** The active configuration of a log that ends with `entry`. */
  activeAt(entry: KnownEntry): KnownConfiguration {
    return entry.configuration ?? this.#bootstrap;
  }

  replica(id: ReplicaId): ReplicaRecord | undefined {
    return this.#replicas.get(id);
  }

  hasDestroyedReplicaOn(nodeId: NodeId): boolean {
    return [...this.#replicas.values()].some((replica) => replica.gone && replica.nodeId === nodeId);
  }

  /**
   * Returns the replica that starts or restarts on a node. An id never moves to another node, and a node hosts one
   * replica of a partition at a time. An id that no configuration names yet must be higher than all assigned ones.
   */
  hosted(id: ReplicaId, nodeId: NodeId): ReplicaRecord {
    const known = this.#replicas.get(id);
    if (known === undefined && id <= this.#replicaIdMax) {
      this.#fail('replica ids', `replica ${id} starts on ${nodeId}, but that id was never assigned`);
    }
    const replica = known ?? this.#recordOf(id);
    this.#replicaIdMax = Math.max(this.#replicaIdMax, id);
    if (replica.nodeId !== undefined && replica.nodeId !== nodeId) {
      this.#fail('replica ids', `replica ${id} starts on ${nodeId}, but is already on ${replica.nodeId}`);
    }
    for (const other of this.#replicas.values()) {
      if (other === replica || other.nodeId !== nodeId || !other.up) continue;
      this.#fail('replica ids', `${nodeId} starts replica ${id} of a partition beside its replica ${other.replicaId}`);
    }
    if (replica.nodeId === undefined) replica.name = `${nodeId} as replica ${id}`;
    replica.nodeId = nodeId;
    return replica;
  }

  /** Decodes a configuration entry when it is first seen, and checks that it may follow the previous one. */
  configured({ index, term, body }: Entry, previous: KnownEntry, node: string): KnownConfiguration {
    const before = this.activeAt(previous);
    const content = this.#decoded(body, `${node} has entry ${index} of term ${term}`);
    const wrong = wrongStep(before, content);
    if (wrong !== undefined) {
      this.#fail(wrong.rule, `${node} has the configuration ${entryName({ index, term })}: ${wrong.why}`);
    }
    this.#replicaIdMax = Math.max(this.#replicaIdMax, content.replicaIdMax);
    const at = { index, term, body, previous: before };
    const configuration = new KnownConfiguration({ ...at, content }, (replicaId) => this.#recordOf(replicaId));
    this.#checkRedundancy(before, configuration);
    return configuration;
  }

  /** A move removes a voter only after its replacement was added, unless that voter has lost its disk. */
  #checkRedundancy(before: KnownConfiguration, configuration: KnownConfiguration): void {
    const intact = configuration.intactVoters(before);
    // A lower replication factor drops two or more voters, and may keep one whose disk was wiped a moment ago.
    const shrinks = before.content.voters.length - configuration.content.voters.length >= 2;
    const unnoticed = shrinks && !configuration.members.some((member) => member.isLossKnown()) ? 1 : 0;
    if (intact + unnoticed >= Math.min(this.#intactVotersMin, before.intactVoters())) return;
    const what = `${entryName(configuration)} leaves ${intact} voters that have their disks: ${configuration.description}`;
    this.#fail('redundancy', `${what}, after ${before.description}`);
  }

  #decoded(body: Uint8Array, what: string): Configuration {
    try {
      return decodeConfiguration(body);
    } catch (error) {
      if (!(error instanceof ConfigurationFormatError)) throw error;
      this.#fail('joint steps', `${what}, which is no configuration: ${error.message}`);
    }
  }

  #recordOf(id: ReplicaId): ReplicaRecord {
    let replica = this.#replicas.get(id);
    if (replica === undefined) {
      replica = new ReplicaRecord(id);
      this.#replicas.set(id, replica);
    }
    return replica;
  }

  #fail(rule: string, message: string): never {
    throw new Violation(rule, message, this.#partition);
  }
}

function bootstrapConfiguration(initialMembers: readonly ReplicaDescriptor[]): Configuration {
  const voters = initialMembers.map(({ replicaId }) => replicaId);
  const hosts = new Map(initialMembers.map(({ replicaId, nodeId }) => [replicaId, nodeId]));
  const replicaIdMax = Math.max(0, ...voters) as ReplicaId;
  return { voters, votersOutgoing: [], learners: [], replicaIdMax, generation: 1, hosts };
}
