/** Keeps the first failure of a node. Later ones are its consequences. */
import { asError } from '../../../base/errors.ts';

export interface FailureSignal {
  readonly failed: Promise<Error>;
  readonly report: (error: unknown) => void;
  /** Calls `listener` synchronously with the first failure, or at once if there has been one. */
  readonly onReport: (listener: (error: Error) => void) => void;
}

/** `explain` may replace the reported error with its cause. */
export function createFailure(explain = (error: Error): Error => error): FailureSignal {
  let first: Error | undefined;
  let listener: (error: Error) => void = () => undefined;
  const { promise: failed, resolve } = Promise.withResolvers<Error>();
  const report = (reported: unknown): void => {
    if (first !== undefined) return;
    first = explain(asError(reported));
    listener(first);
    resolve(first);
  };
  const onReport = (added: (error: Error) => void): void => {
    listener = added;
    if (first !== undefined) added(first);
  };
  return { failed, report, onReport };
}
