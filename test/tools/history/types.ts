/** One request of a recorded history, with its response and times. */
export interface Operation {
  /** The client. It implies no order; only `call` and `return` do. */
  readonly process: number | string;
  readonly op: 'put' | 'get' | 'delete';
  readonly key: string;
  /** The value of a put; null for the others. */
  readonly input: string | null;
  /** The precondition of a put or delete, if any. */
  readonly condition?: Condition;
  /** The TTL of a put, in milliseconds of log time. Without it, the value never expires. */
  readonly ttl?: number;
  /** The log time of the response in milliseconds, if known. */
  readonly at?: number;
  /** The response. Null for a get that found nothing, and if the outcome is not `ok`. */
  readonly output: PutOutput | GetOutput | DeleteOutput | RefusedOutput | null;
  /** In any unit. All times of a history must come from one monotonic clock. */
  readonly call: number;
  /** At least `call`, or null if it never returned. The operation precedes all that were called after this time. */
  readonly return: number | null;
  readonly outcome: Outcome;
}

/** `unknown` may take effect at any time after its call, even after `return`, or never. `failed` never does. */
export type Outcome = 'ok' | 'unknown' | 'failed';

/** The revision that the key must have. `any` requires it to exist, and null requires it to be absent. */
export interface Condition {
  readonly revision: number | 'any' | null;
}

/** Omitted fields are not checked. */
export interface PutOutput {
  /** Whether the key was absent before. */
  readonly created?: boolean;
  /** Increases with each write to the key. */
  readonly revision?: number;
  /** The log time at which the value expires, in milliseconds. 0 means never. */
  readonly expiresAt?: number;
}

export interface GetOutput {
  readonly value: string;
  /** The revision of the put that wrote the value. */
  readonly revision?: number;
  /** The expiry time that the put set. */
  readonly expiresAt?: number;
}

export interface DeleteOutput {
  /** Whether the key existed. */
  readonly deleted: boolean;
}

/** The response to a put or delete whose condition failed. Nothing was changed. */
export interface RefusedOutput {
  /** The key's current revision, or null if it was absent. */
  readonly refused: number | null;
}

export interface Contradiction {
  readonly reason: string;
  readonly operations: readonly Operation[];
  /** The time of the last of the conflicting responses. */
  readonly at: number;
}
