/** The options of a collection's calls. Each function checks them, and returns those that go on to the store. */
import { isRecord } from '../arguments/option-checker.ts';
import { durationMs, is, optionsOf } from '../library/arguments.ts';

export const checkCollection = optionsOf('collection', {
  schema: { ...is.schema, required: true },
  indexes: is.rule('an object, as in { email: { fields: ["email"] } }', isRecord, 'index', 'indices'),
});

export const checkIndex = optionsOf('an index', {
  fields: { ...is.rule('an array of field names', isFieldList, 'on'), required: true },
  unique: is.type('boolean'),
  multiEntry: is.type('boolean', 'multikey'),
});

export const writeCall = optionsOf('a write', {
  ttl: is.rule('seconds, or a duration such as "60s"', (it) => Boolean(durationMs(it)), 'expiresIn'),
  ifMatch: {
    accepts: () => false,
    problem: 'is not supported: use insert or update',
    aliases: ['ifNoneMatch'],
    unsupported: true,
  },
  ...is.call,
});

export const listCall = optionsOf('a listing', {
  equals: is.any('eq', 'where', 'filter'),
  gt: is.any('after'),
  gte: is.any('start'),
  lt: is.any('end', 'before'),
  lte: is.any(),
  startsWith: is.type('string', 'prefix'),
  limit: is.whole(0),
  reverse: is.type('boolean', 'desc'),
  onInvalid: is.type('function'),
  cursor: is.any(),
  ...is.call,
});

export const watchCall = optionsOf('watch', {
  id: is.any('key'),
  initial: is.type('boolean'),
  from: is.type('string', 'cursor'),
  onInvalid: is.type('function'),
  ...is.call,
});

function isFieldList(fields: unknown): boolean {
  return Array.isArray(fields) && fields.length > 0 && fields.every((field) => typeof field === 'string');
}
