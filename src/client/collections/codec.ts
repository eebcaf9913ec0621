export * from '../library/codec.ts';
export * from '../library/errors.ts';
export * from '../library/json.ts';
