/** Checks what remains of an etcd response once its records are read. Keys anywhere else in it would be lost. */
import type { Fields } from '../../base/shapes.ts';
import { InputError, quoted, unknownFormat } from './input-error.ts';

const knownFields = ['header', 'kvs', 'count', 'more'];

export function isEtcdResponse(fields: Fields): boolean {
  return 'header' in fields || 'kvs' in fields;
}

/** Throws an `InputError` unless `fields` is a range response whose `kvs` were the last `records` records. */
export function checkEtcdShape(fields: Fields, records: number): void {
  const { header, count } = fields;
  const kvs = fields['kvs'] ?? [];
  if (!Array.isArray(kvs)) throw new InputError('"kvs" must be an array.');
  if (kvs.length > 0) {
    throw new InputError("This etcd response is nested in an array. Unwrap it, for example with jq '.[]'.");
  }
  const nested = isNested(header) ? nestedField(header) : undefined;
  if (nested !== undefined) {
    throw new InputError(
      `"header" contains ${quoted(nested)}, which does not belong there. The keys must be in "kvs", next to "header".`,
    );
  }
  const unknown = Object.keys(fields).find(
    (name) => !knownFields.includes(name) && (records === 0 || isNested(fields[name])),
  );
  if (unknown !== undefined) {
    throw new InputError(`Unknown field ${quoted(unknown)}. Import reads the response of "etcdctl get -w json".`);
  }
  if (!('kvs' in fields) && !(isNested(header) && 'revision' in header)) {
    throw unknownFormat('this object has a "header", but is no etcd response');
  }
  if (isNested(count) || !Number.isInteger(Number(count ?? 0))) throw new InputError('"count" must be a number.');
}

/** The name of the first field that holds an object or an array. */
export function nestedField(fields: Fields): string | undefined {
  return Object.keys(fields).find((name) => isNested(fields[name]));
}

function isNested(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null;
}
