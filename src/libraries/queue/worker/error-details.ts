/** Describes what a handler has thrown. That may be any value, even one whose getters throw or whose causes loop. */
import { inspect } from 'node:util';
import type { ErrorDetails } from '../types.ts';

/** These bound the size of a job's state, whatever the error. */
const errorsMax = 6;
const nameCharactersMax = 100;
const messageCharactersMax = 1000;
const stackCharactersMax = 2000;

export function detailsOf(thrown: unknown): ErrorDetails {
  let errorsLeft = errorsMax;
  const describe = (error: unknown): ErrorDetails => {
    errorsLeft -= 1;
    const name = textOf(error, 'name', nameCharactersMax);
    const code = textOf(error, 'code', nameCharactersMax);
    const stack = textOf(error, 'stack', stackCharactersMax);
    const [cause] = describeAll([fieldOf(error, 'cause')]);
    const errors = describeAll(membersOf(error));
    return {
      ...(name !== undefined && { name }),
      message: textOf(error, 'message', messageCharactersMax) ?? shown(error),
      ...(code !== undefined && { code }),
      ...(stack !== undefined && { stack }),
      ...(cause !== undefined && { cause }),
      ...(errors.length > 0 && { errors }),
    };
  };
  const describeAll = (errors: readonly unknown[]): ErrorDetails[] =>
    errors.flatMap((error) => (error === undefined || errorsLeft === 0 ? [] : describe(error)));
  return describe(thrown);
}

/** The message, followed by those of the causes that it does not repeat: "fetch failed: connect ECONNREFUSED …". */
export function summaryOf({ name = 'Error', message, cause, errors = [] }: ErrorDetails): string {
  const reasons = (cause === undefined ? errors : [cause, ...errors]).map(summaryOf);
  const added = reasons.filter((reason) => !message.includes(reason)).join('; ');
  const own = message === '' ? name : message;
  return (added === '' ? own : `${own}: ${added}`).slice(0, messageCharactersMax);
}

function fieldOf(error: unknown, name: string): unknown {
  try {
    return Reflect.get(Object(error) as object, name);
  } catch {
    return undefined;
  }
}

function textOf(error: unknown, name: string, charactersMax: number): string | undefined {
  const field = fieldOf(error, name);
  return typeof field === 'string' || typeof field === 'number' ? String(field).slice(0, charactersMax) : undefined;
}

/** The errors of an `AggregateError`. */
function membersOf(error: unknown): unknown[] {
  const errors = fieldOf(error, 'errors');
  try {
    return Array.isArray(errors) ? errors.slice(0, errorsMax) : [];
  } catch {
    return [];
  }
}

function shown(value: unknown): string {
  try {
    return (typeof value === 'string' ? value : inspect(value)).slice(0, messageCharactersMax);
  } catch {
    return 'The error could not be read.';
  }
}
