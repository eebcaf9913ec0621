/** The configuration that a group is bootstrapped with, and the one that a member restarts with. */
import { decodeConfiguration } from '../../core/raft/configuration.ts';
import type { Configuration, ConfigurationAt, LogIndex, ReplicaId } from '../../core/raft/types.ts';
import type { ReplicaDescriptor } from '../../core/ports/ids.ts';
import type { StoredConfiguration } from '../../core/ports/storage.ts';

/** The configuration in force at the member's recovered applied index. */
export function configurationOf(
  stored: StoredConfiguration | undefined,
  members: readonly ReplicaDescriptor[],
): ConfigurationAt {
  if (stored === undefined) return { index: 0 as LogIndex, configuration: bootstrapConfiguration(members) };
  return { index: stored.index, configuration: decodeConfiguration(stored.body) };
}

/** The configuration that every member starts with. All initial members are voters. */
export function bootstrapConfiguration(members: readonly ReplicaDescriptor[]): Configuration {
  const voters = members.map((member) => member.replicaId);
  const hosts = new Map(members.map((member) => [member.replicaId, member.nodeId]));
  const replicaIdMax = Math.max(...voters) as ReplicaId;
  return { voters, votersOutgoing: [], learners: [], replicaIdMax, generation: 1, hosts };
}
