/** Keeps the pages whose size the client chooses within `limits.scanKeysMax`, which it learns from a node's refusal. */
import { performance } from 'node:perf_hooks';
import { scanLimitIn } from '../../api/scan-limit.ts';
import type { Caller } from '../calls/caller.ts';
import { FlotillaError } from '../flotilla-error.ts';

/** An operator may raise the limit, so a store asks for larger pages again after this time. */
const rememberedMs = 60_000;

const learnedLimits = new WeakMap<Caller, { readonly sizeMax: number; readonly untilMs: number }>();

/** Infinity unless a node has recently refused a page of this store. */
export function knownPageSizeMax(caller: Caller): number {
  const learned = learnedLimits.get(caller);
  return learned !== undefined && performance.now() < learned.untilMs ? learned.sizeMax : Infinity;
}

/** Returns the size to ask for instead, if `error` says that `size` is too large. */
export function maybeLearnPageSizeMax(caller: Caller, error: unknown, size: number): number | undefined {
  const sizeMax = error instanceof FlotillaError ? scanLimitIn(error) : undefined;
  if (sizeMax === undefined || sizeMax >= size) return undefined;
  learnedLimits.set(caller, { sizeMax, untilMs: performance.now() + rememberedMs });
  return sizeMax;
}
