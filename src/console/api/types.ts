/** The fields of the public API's responses that the console reads. `/openapi.json` describes them. */

export interface Problem {
  readonly title: string;
  readonly detail: string;
  readonly code: string;
  readonly outcome: 'not_applied' | 'unknown';
  readonly retryable: boolean;
}

export interface Member {
  readonly nodeId: string;
  readonly http: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly state: 'up' | 'down' | 'joining' | 'draining' | 'removed';
  readonly leads: number;
  readonly replicas: number;
}

export interface Cluster {
  readonly name: string;
  readonly nodes: readonly Member[];
}

export interface Replica {
  readonly nodeId: string;
  readonly role: 'leader' | 'follower' | 'learner';
  readonly lag: number;
  readonly state: 'ok' | 'snapshot' | 'in_doubt' | 'stopped' | 'unreachable';
}

export interface Partition {
  readonly id: number;
  readonly range: readonly [number, number];
  readonly leader: string | null;
  readonly term: number;
  readonly commitIndex: number;
  readonly replicas: readonly Replica[];
  readonly keys?: number;
  readonly bytes?: number;
}

/** `counts` has one count per bucket, and a last one for the observations above all `bounds`. */
export interface Histogram {
  readonly bounds: readonly number[];
  readonly counts: readonly number[];
}

/** An unreachable node has only its id. Counters are cumulative. */
export interface NodeStats {
  readonly id: string;
  readonly reachable: boolean;
  readonly version?: string;
  readonly uptimeMs?: number;
  readonly memoryBytes?: number;
  readonly disk?: { readonly freeBytes: number; readonly totalBytes: number };
  readonly certificate?: { readonly expiresAt: string };
  readonly transactions?: { readonly conflicts: number; readonly unresolved: number; readonly oldestMs: number };
  readonly requests?: { readonly total: number; readonly errors: number; readonly seconds: Histogram };
  readonly fsync?: { readonly seconds: Histogram };
}

export interface ClusterEvent {
  readonly at: string;
  readonly type: string;
  readonly partition?: number;
  readonly node?: string;
  readonly detail: string;
}

export interface Move {
  readonly partition: number;
  readonly reason: string;
  readonly from: readonly string[];
  readonly to: readonly string[];
  readonly step: string;
  readonly progress: number;
  readonly lag: number;
  readonly blockedBy?: string;
}

export interface Plan {
  readonly moves: readonly {
    readonly partition: number;
    readonly from: string | null;
    readonly to: string | null;
    readonly bytes: number;
  }[];
  readonly bytes: number;
  readonly fraction: number;
  readonly risks: readonly string[];
}

/** One of the two is present. */
export interface KeyFields {
  readonly key?: string;
  readonly keyBase64?: string;
}

export interface Lease {
  readonly id: string;
  readonly ttlMs: number;
  readonly remainingMs: number;
  readonly owner?: string;
  readonly keys?: readonly KeyFields[];
  readonly moreKeys?: true;
}

export interface Lock {
  readonly name: string;
  readonly holder: {
    readonly token: number;
    readonly lease: string;
    readonly key: string;
    readonly value?: string;
  } | null;
  readonly waiters: number;
}
