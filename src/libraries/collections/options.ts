/** The options of a collection's calls. Each function checks them, and returns those that go on to the store. */
import { isRecord, type Rule } from '../../client/arguments/option-checker.ts';
import { durationMs, is, optionsOf } from '../common/arguments.ts';
import { isCondition } from './versions.ts';

export const checkCollection = optionsOf('collection', {
  schema: { ...is.schema, required: true },
  indexes: is.rule('an object, as in { email: { fields: ["email"] } }', isRecord),
});

export const checkIndex = optionsOf('an index', {
  fields: { ...is.rule('an array of field names', isFieldList), required: true },
  unique: { ...is.type('boolean'), ifUndefined: () => 'The index would admit duplicates. Pass true or false.' },
  multiEntry: is.type('boolean'),
});

const ttl = is.rule('seconds, or a duration such as "60s"', (it) => Boolean(durationMs(it)));

const conditionRules = {
  ifMatch: {
    ...is.rule('an ETag with its quotes, "*", or null for an absent record', isCondition),
    ifUndefined: () => 'The write would be unconditional. For no condition, omit ifMatch.',
  },
  ifNoneMatch: unsupported('use insert'),
  ...is.call,
};

export const writeCall = optionsOf('a write', {
  ...conditionRules,
  ttl,
  ifMatch: unsupported('pass it to set, update, upsert or delete'),
});
export const setCall = optionsOf('a write', { ...conditionRules, ttl });
export const deleteCall = optionsOf('delete', conditionRules);

export const updateCall = optionsOf('update', {
  ...conditionRules,
  ttl,
  undefinedFields: is.rule('"keep" or "remove"', (it) => it === 'keep' || it === 'remove'),
});

export const getManyCall = optionsOf('getMany', { atomic: is.type('boolean'), ...is.call });

const notUndefined = { ifUndefined: () => 'The range would be wider than intended. For an open range, omit it.' };
/** The key layout checks the values. */
const bound: Rule = { ...is.any(), ...notUndefined };

/** A program that pages has no position yet for its first page, so a listing may begin at an undefined bound. */
function listingBound(isReverseBeginning: boolean): Rule {
  return {
    ...bound,
    ifUndefined: ({ reverse }) => ((reverse === true) === isReverseBeginning ? undefined : notUndefined.ifUndefined()),
  };
}

const rangeRules = {
  equals: is.any(),
  gt: bound,
  gte: bound,
  lt: bound,
  lte: bound,
  startsWith: { ...is.type('string'), ...notUndefined },
  consistency: is.rule('"linearizable" or "latest"', (it) => it === 'linearizable' || it === 'latest'),
  // These two cannot change a count, so a listing's options can be passed on to it.
  reverse: is.type('boolean'),
  onInvalid: is.type('function'),
  ...is.call,
};

const listingRules = {
  ...rangeRules,
  gt: listingBound(false),
  gte: listingBound(false),
  lt: listingBound(true),
  lte: listingBound(true),
  limit: is.whole(0),
};

export const countCall = optionsOf('count', rangeRules);
export const listCall = optionsOf('list', listingRules);
export const pageCall = optionsOf('page', { ...listingRules, cursor: is.any() });

export const watchCall = optionsOf('watch', {
  id: { ...is.any(), ifUndefined: () => 'That would watch every record. If that is meant, omit it.' },
  initial: is.type('boolean'),
  from: is.rule('a cursor, or null', (it) => it === null || typeof it === 'string'),
  onInvalid: is.type('function'),
  ...is.call,
});

function unsupported(advice: string): Rule {
  const problem = `is not supported: ${advice}`;
  return { accepts: () => false, problem, unsupported: true, ifUndefined: () => `It ${problem}.` };
}

function isFieldList(fields: unknown): boolean {
  const isName = (field: unknown): boolean => typeof field === 'string' && field !== '';
  return Array.isArray(fields) && fields.length > 0 && Array.from(fields).every(isName);
}
