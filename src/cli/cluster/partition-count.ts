/** Parses the number of partitions in an argument. */
import { InvalidArgumentError } from 'commander';
import { partitionsMax } from '../../topology/replication.ts';

export function partitionsOrAuto(text: string): number | 'auto' {
  return text.toLowerCase() === 'auto' ? 'auto' : parse(text, ', or auto.');
}

export function partitionCount(text: string): number {
  return parse(text, text === 'auto' ? '. To let the cluster choose, run: flotilla partition auto on' : '.');
}

function parse(text: string, endOfAdvice: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= partitionsMax) return Number(text);
  throw new InvalidArgumentError(`Expected a whole number from 1 to ${partitionsMax}${endOfAdvice}`);
}
