/** Like `Promise.all`, but rejects only after all have settled, so the caller can safely close what they use. */
export async function allOrNone<T extends readonly Promise<unknown>[] | []>(
  promises: T,
): Promise<{ -readonly [Position in keyof T]: Awaited<T[Position]> }> {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}
