/** A node's durable identity, and what it remembers of its peers. */
import type { NodeId } from './ids.ts';

/**
 * How far the founding of the cluster has come on this node. `founding` is the canonical JSON of the founders' list,
 * partition count and replication factor: the partition map follows from it alone, whatever the config says later.
 */
export type FormationState =
  | { readonly phase: 'unformed' }
  | { readonly phase: 'prepared'; readonly clusterId: string; readonly founding: string }
  | { readonly phase: 'formed'; readonly clusterId: string; readonly founding: string };

/** Who this process is. `clusterId` and `nonce` are 32 lower-case hex digits. */
export interface NodeIdentity {
  readonly nodeId: NodeId;
  readonly clusterName: string;
  /** One higher at each start, durable before the node connects to anyone. */
  readonly incarnation: number;
  /** Random at each start: two copies of one directory are told apart by it. */
  readonly nonce: string;
  readonly formation: FormationState;
}

/** What was last seen of a peer. A lower incarnation, or an equal one with another nonce, is an old copy of its disk. */
export interface PeerIncarnation {
  readonly incarnation: number;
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
  peer(nodeId: NodeId): PeerIncarnation | undefined;
  /** The partition map as it was last stored here: plain JSON, whose shape the reader checks. */
  map(): unknown;
  saveMap(map: object): void;
  /** This node is a member from now on, with this incarnation at least. */
  admit(formation: FormationState, incarnation: number, levels: StoredLevels, authPromised: boolean): void;
  /** Stores the levels, if given, in the same write. */
  saveFormation(state: FormationState, levels?: StoredLevels): void;
  levels(): StoredLevels;
  saveLevels(levels: StoredLevels): void;
  /** Whether the node has promised its cluster to require tokens, whatever its settings say. */
  authPromised(): boolean;
  saveAuthPromised(promised: boolean): void;
  savePeer(nodeId: NodeId, seen: PeerIncarnation): void;
}
