/** Warnings about calls that work, but probably not as the application intends. */

type WarningCode =
  | 'FLOTILLA_BOUND_TYPE'
  | 'FLOTILLA_INDEX_INCOMPLETE'
  | 'FLOTILLA_NOT_INDEXED'
  | 'FLOTILLA_UNDEFINED_FIELD';

/** By schema, because an application may declare one collection again for each tenant or request. */
const warned = new WeakMap<object, Set<WarningCode>>();

export function warn(code: WarningCode, message: string): void {
  process.emitWarning(message, { type: 'FlotillaWarning', code });
}

export function warnOnce({ schema }: { readonly schema: object }, code: WarningCode, message: string): void {
  const codes = warned.get(schema) ?? new Set();
  if (codes.has(code)) return;
  warned.set(schema, codes.add(code));
  warn(code, message);
}
