/** Keeps splits in their copy for about two minutes, so that a test can cancel them. */
import type { Store } from '../../../src/client/connect.ts';

export const slowCopies = { placement: { moveBytesPerSecondMax: 64 * 1024 } };

export async function addBallast(store: Store): Promise<void> {
  const value = Buffer.alloc(128 * 1024);
  await Promise.all(Array.from({ length: 128 }, (_, number) => store.set(`ballast/${number}`, value)));
}
