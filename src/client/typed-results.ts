/**
 * The results of `batch` and `txn`, typed by their operations. `Names` is the list of each operation's `op`.
 *
 * These types only add to `BatchResult` and `TxnResult`, so that programs written for those still compile. A result
 * gains the fields of its operation, but its `type` can still be compared with any other, and a list has no fixed
 * length. The methods' last type parameter lets one variable take the results of different calls.
 */
import type { BatchOperation, BatchResult, Transaction, TxnOperation, TxnResult } from './options.ts';

export type OperationNames = readonly BatchOperation['op'][];

type Success = TxnResult['results'][number];
type ResultOf<Name> = [Name] extends [never] ? Success : Success & Omit<Extract<Success, { type: Name }>, 'type'>;

type Named<Operation, Names extends OperationNames> = {
  readonly [At in keyof Names]: Operation & { readonly op: Names[At] };
};

type ResultsOf<Names extends OperationNames, Failure> = {
  -readonly [At in keyof Names]: ResultOf<Names[At]> | Failure;
};

export type BatchOf<Names extends OperationNames> = Named<BatchOperation, Names>;

/** Any result may be `failed`. The others have the fields of their operation. */
export type BatchResultsOf<Names extends OperationNames> = [
  ...ResultsOf<Names, Extract<BatchResult, { type: 'failed' }>>,
  ...BatchResult[],
];

type Conditions = Omit<Transaction, 'then' | 'else'>;

export interface TransactionOf<Then extends OperationNames, Else extends OperationNames> extends Conditions {
  /** Runs if every comparison holds. */
  readonly then?: Named<TxnOperation, Then>;
  readonly else?: Named<TxnOperation, Else>;
}

/** It compares nothing, so `then` runs. */
export type UnconditionalOf<Then extends OperationNames> = { readonly then: Named<TxnOperation, Then> } & {
  readonly [Name in keyof Conditions | 'else']?: never;
};

export interface BranchResultOf<Names extends OperationNames, Succeeded extends boolean = boolean> {
  readonly succeeded: Succeeded;
  /** One result for each operation of the branch that ran. */
  readonly results: readonly [...ResultsOf<Names, never>, ...ResultOf<Names[number]>[]];
}

/** Testing `succeeded` selects the results of a branch. */
export type TxnResultOf<Then extends OperationNames, Else extends OperationNames> =
  | BranchResultOf<Then, true>
  | BranchResultOf<Else, false>;
