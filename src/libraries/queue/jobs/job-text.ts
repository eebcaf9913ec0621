/** Turns stored fields of a job into text for a person. A program in any language may have written them. */
import { isObject } from '../../common/json.ts';
import type { JobInfo } from './records.ts';

/** Workers store shorter chains of causes. */
const depthMax = 10;

/** Empty for undefined. */
export function asText(value: unknown): string {
  if (value === undefined) return '';
  return typeof value === 'string' ? value : JSON.stringify(value);
}

/** The last error with its stack and causes, on several lines. Undefined if no attempt has failed. */
export function errorTextOf({ error, errorDetails }: JobInfo): string | undefined {
  if (isObject(errorDetails)) return errorLines(errorDetails, 0).join('\n');
  return error === undefined ? undefined : asText(error);
}

function errorLines(details: unknown, depth: number): string[] {
  if (!isObject(details) || depth > depthMax) return [];
  const { name, message, code, stack, cause, errors } = details;
  const title = [name, message].map(asText).filter((part) => part !== '');
  const heading = title.join(': ') + (code === undefined ? '' : ` (${asText(code)})`);
  // A stack of V8 starts by repeating the name and the message.
  const trace = asText(stack).replace(title.join(': '), '').split('\n');
  const labelled = (label: string, inner: unknown): string[] =>
    errorLines(inner, depth + 1).map((line, at) => (at === 0 ? `  ${label}: ${line}` : `  ${line}`));
  return [
    ...heading.split('\n'),
    ...trace.filter((line) => line.trim() !== ''),
    ...(Array.isArray(errors) ? errors.flatMap((member) => labelled('Includes', member)) : []),
    ...labelled('Caused by', cause),
  ];
}
