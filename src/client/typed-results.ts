/**
 * The results of `batch` and `txn`, typed by their operations. `Names` is the list of each operation's `op`.
 *
 * These types only add to `BatchResult` and `TxnResult`, so that programs written for those still compile. A result
 * gains the fields of its operation, but its `type` can still be compared with any other, and a list has no fixed
 * length. A variable that holds typed results also takes untyped ones, and through the methods' last type parameter
 * those of any other call.
 */
import type { BatchOperation, BatchResult, Transaction, TxnOperation, TxnOutcome } from './options.ts';

export type OperationNames = readonly BatchOperation['op'][];

type BatchSuccess = Exclude<BatchResult, { type: 'failed' }>;
type ResultOf<Name> = [Name] extends [never]
  ? BatchSuccess
  : BatchSuccess & Omit<Extract<BatchSuccess, { type: Name }>, 'type'>;

type Named<Operation, Names extends OperationNames> = {
  readonly [At in keyof Names]: Operation & { readonly op: Names[At] };
};

/**
 * The type at each position. Unlike a tuple, it accepts a plain array, because the positions are optional. They still
 * read without `undefined`: a type that is inferred back from a mapped type keeps the `?` and does not add that.
 */
type Positions<Names extends OperationNames, Failure> =
  {
    [At in keyof Names & `${number}`]?: [ResultOf<Names[At]> | Failure];
  } extends Wrapped<infer Unwrapped>
    ? Unwrapped
    : never;
type Wrapped<Type> = { [At in keyof Type]: [Type[At]] };

export type BatchOf<Names extends OperationNames> = Named<BatchOperation, Names>;

/** Any result may be `failed`. The others have the fields of their operation. */
export type BatchResultsOf<Names extends OperationNames> = BatchResult[] &
  Positions<Names, Extract<BatchResult, { type: 'failed' }>>;

type TransactionConditions = Omit<Transaction, 'then' | 'else'>;

export interface TransactionOf<Then extends OperationNames, Else extends OperationNames> extends TransactionConditions {
  /** Runs if every comparison holds. */
  readonly then?: Named<TxnOperation, Then>;
  readonly else?: Named<TxnOperation, Else>;
}

/** It compares nothing, so `then` runs. */
export type UnconditionalOf<Then extends OperationNames> = { readonly then: Named<TxnOperation, Then> } & {
  readonly [Name in keyof TransactionConditions | 'else']?: never;
};

export type BranchResultOf<Names extends OperationNames, Succeeded extends boolean = boolean> = TxnOutcome<
  Succeeded,
  readonly ResultOf<Names[number]>[] & Positions<Names, never>
>;

/** Testing `succeeded` selects the results of a branch. */
export type TxnResultOf<Then extends OperationNames, Else extends OperationNames> =
  | BranchResultOf<Then, true>
  | BranchResultOf<Else, false>;
