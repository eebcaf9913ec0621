/** Checks the headers that a tracing subscriber adds to a call. */

/** Safety: no header of these families changes what a request does or who sends it. */
const allowedName = /^(?:traceparent|tracestate|baggage|b3|uber-trace-id|sentry-trace|x-[\w-]+)$/i;
const allowedValue = /^[\x20-\x7e]*$/;
/** Half of what a node accepts in all headers. */
const bytesMax = 8192;

let hasWarned = false;

/** Omits the headers that cannot be sent, with one warning per process: a tracer's mistake must not fail a call. */
export function usableHeaders(given: Readonly<Record<string, unknown>>): Record<string, string> {
  const headers: Record<string, string> = {};
  let leftBytes = bytesMax;
  for (const [name, content] of Object.entries(given)) {
    // A tracer has no value to send outside a span.
    if (content === undefined || content === null) continue;
    const value = textOf(content);
    const isValid = allowedName.test(name) && value !== undefined && allowedValue.test(value);
    const bytes = isValid ? `${name}: ${value}\r\n`.length : Infinity;
    if (bytes > leftBytes) {
      warnOnce(name);
      continue;
    }
    headers[name] = value as string;
    leftBytes -= bytes;
  }
  return headers;
}

function textOf(value: unknown): string | undefined {
  if (typeof value === 'number' || typeof value === 'bigint' || typeof value === 'boolean') return String(value);
  return typeof value === 'string' ? value : undefined;
}

function warnOnce(name: string): void {
  if (hasWarned) return;
  hasWarned = true;
  process.emitWarning(
    `Omitting the header ${JSON.stringify(name)} from a subscriber of flotilla:call:start. Add only tracing headers, ` +
      `such as traceparent or x-…, with ASCII text and at most ${bytesMax} bytes in all.`,
    { type: 'FlotillaWarning', code: 'FLOTILLA_TRACE_HEADER' },
  );
}
