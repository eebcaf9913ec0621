/** A node's durable identity, and what it remembers of its peers. */
import type { NodeId } from './ids.ts';

/**
 * This node's bootstrap progress. `founding` is the canonical JSON of the initial members, the partition count and the
 * replication factor. It alone determines the initial partition map, even if the settings change later.
 */
export type FormationState =
  | { readonly phase: 'unformed' }
  | { readonly phase: 'prepared'; readonly clusterId: string; readonly founding: string }
  | { readonly phase: 'formed'; readonly clusterId: string; readonly founding: string };

/** `clusterId` and `nonce` are 32 lower-case hex digits. */
export interface NodeIdentity {
  readonly nodeId: NodeId;
  readonly clusterName: string;
  /** Incremented at each start, and durable before the node opens any connection. */
  readonly startCount: number;
  /** Random for each start. Distinguishes two copies of one data directory. */
  readonly nonce: string;
  readonly formation: FormationState;
}

/** A peer's last known start. A lower start count, or an equal one with another nonce, means a stale data directory. */
export interface PeerStart {
  readonly startCount: number;
  readonly nonce: string;
}

/** Feature levels, with `active` <= `promised`. */
export interface StoredLevels {
  /** A build that does not support this level refuses the directory. */
  readonly promised: number;
  /** Every member has promised this level, so its features may be used. */
  readonly active: number;
}

/** The node's identity on disk. All writes are fsynced when they return. */
export interface IdentityStore {
  identity(): NodeIdentity;
  peer(nodeId: NodeId): PeerStart | undefined;
  /** The last stored partition map, as plain JSON. The caller validates it. */
  map(): unknown;
  saveMap(map: object): void;
  /** Records that this node has become a member, and raises its start count to at least `startCount`. */
  recordJoin(formation: FormationState, startCount: number, levels: StoredLevels, authPromised: boolean): void;
  /** Stores the levels, if given, in the same write. */
  saveFormation(state: FormationState, levels?: StoredLevels): void;
  levels(): StoredLevels;
  saveLevels(levels: StoredLevels): void;
  /** Whether the node has promised its cluster to require tokens, whatever its settings say. */
  authPromised(): boolean;
  saveAuthPromised(promised: boolean): void;
  savePeer(nodeId: NodeId, seen: PeerStart): void;
}
