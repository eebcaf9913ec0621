/** The refusal of a scan whose `limit` exceeds `limits.scanKeysMax`. Only its text has that limit, in every release. */

/** The largest page that the node accepts. Undefined for any other error. */
export function scanLimitIn({ code, detail }: { readonly code: string; readonly detail: string }): number | undefined {
  const digits =
    code === 'invalid_request' ? /^limit must be a whole number from 1 to ([1-9]\d*)/.exec(detail)?.[1] : undefined;
  return digits === undefined ? undefined : Number(digits);
}
