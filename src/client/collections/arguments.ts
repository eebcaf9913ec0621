export * from '../library/arguments.ts';
