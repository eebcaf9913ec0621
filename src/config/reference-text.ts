/** How configuration.md and `flotilla config --describe` show a setting. Defaults and ranges are Markdown. */
import type { Declaration } from './declaration.ts';
import { withUnit } from './units.ts';

/** Operators copy values, so they appear as they are typed, as in `64MiB`. */
export function formatValue({ unit }: Declaration, value: unknown): string {
  if (typeof value === 'number') return withUnit(value, unit).replace(' ', '');
  return typeof value === 'string' ? value : JSON.stringify(value);
}

export function formatDefault(declaration: Declaration): string {
  return declaration.defaultText ?? `\`${formatValue(declaration, declaration.default)}\``;
}

export function formatRange({ rangeText, check, expected, unit }: Declaration): string {
  if (rangeText !== undefined) return rangeText;
  const { type, minimum, maximum, enum: values } = check;
  if (type === 'integer') return `${withUnit(Number(minimum), unit)} to ${withUnit(Number(maximum), unit)}`;
  return Array.isArray(values) ? values.map((value) => `\`${String(value)}\``).join(', ') : expected;
}
