/** A node's load over the last minutes, so that a short burst causes no advice. */
import { FlotillaError } from '../../client/connect.ts';
import type { Observation } from './observation.ts';

/** An event loop that is busy for this share of the time counts as full. */
export const utilizationMax = 0.9;
/** A shorter history, as after a start, says nothing about sustained load. */
const historyMsMin = 60_000;

/** The mean of one of the node's figures. Undefined without enough history. */
export function sustainedMean(
  history: Observation['history'],
  nodeId: string,
  figure: 'eventLoopUtilization' | 'cores' | 'idleCores',
): number | undefined {
  if (history instanceof FlotillaError) return undefined;
  const values = history.samples.flatMap(({ nodes }) => nodes.find(({ id }) => id === nodeId)?.[figure] ?? []);
  if (values.length * history.intervalMs < historyMsMin) return undefined;
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}
