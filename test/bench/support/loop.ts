import { loops } from '../../../bench/lib/interfaces/loops.js';

export interface BenchRow {
  readonly name: string;
  readonly family: string;
  readonly operation: string;
  readonly callers: number;
}

interface Begun {
  call?(caller: number): Promise<unknown>;
  run?(seconds: number): Promise<unknown>;
  verify?(): Promise<void>;
}

interface Loop {
  readonly clients: { flotilla(target: { urls: string[] }): Promise<unknown> };
  readonly operations: Record<string, (client: unknown, row: BenchRow) => Begun | Promise<Begun>>;
}

/** Makes one call of a row of `npm run bench -- interfaces`, and then the row's final check. */
export async function runOnce(row: BenchRow, clientOf: (clients: Loop['clients']) => unknown): Promise<void> {
  const loop = (loops as unknown as Record<string, Loop>)[row.family];
  const begun = await loop?.operations[row.operation]?.(await clientOf(loop.clients), row);
  if (begun === undefined) throw new Error(`the row ${row.name} has no operation`);
  await (begun.run?.(0) ?? begun.call?.(0));
  await begun.verify?.();
}
