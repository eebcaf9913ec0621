/** A broken assertion is a bug, never an operating error: nothing catches it, and the process stops. */
export class AssertionError extends Error {
  override readonly name = 'AssertionError';
}

/** `message` states the rule that must hold. Pass a function if the message is expensive to build. */
export function assert(condition: unknown, message: string | (() => string)): asserts condition {
  if (!condition) fail(message);
}

/**
 * Separate, so that `assert` is small enough (27 bytes of bytecode) for V8 to inline it everywhere. An unused message
 * closure is then never allocated.
 */
function fail(message: string | (() => string)): never {
  throw new AssertionError(typeof message === 'string' ? message : message());
}

/** Ends a switch over a tagged union, and fails to compile if a case is missing. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${JSON.stringify(value)}`);
}
