import { formatCount } from '../format.ts';

/** `rate` is in operations per second, for each token and node. */
export const formatRate = (rate: number | undefined): string =>
  rate === undefined ? 'no limit' : `${formatCount(rate)}/s`;
