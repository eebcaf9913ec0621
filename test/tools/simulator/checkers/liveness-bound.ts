/**
 * The time that a partition may take to accept a write after faults stop. The seed's network keeps losing and delaying
 * messages, and nodes with corrupt disks stay down. With few voters to spare, an election needs nearly all its messages
 * to arrive. The bound is therefore derived from the seed's parameters, so that nearly all correct runs pass.
 */
import type { LinkQuality } from '../world/network.ts';

export interface LivenessBoundOptions {
  readonly quality: LinkQuality;
  /** Sizes that groups may have, in voters. */
  readonly votersMin: number;
  readonly votersMax: number;
  /** The number of nodes that stay down. */
  readonly away: number;
  /** The longest time between two campaigns. */
  readonly electionTimeoutMs: number;
}

/** Enough on a good network for several consecutive elections and a client's retry. */
export const livenessMs = 5000;
/** The accepted probability that a correct run exceeds the bound. */
const falseAlarmChance = 1e-6;
/**
 * Below this chance that a campaign succeeds, the bound is extended. Above it five seconds suffice in practice, as most
 * late messages still arrive in time. Of 5,000 seeds one took longer, and its chance was 1 in 20.
 */
const successChanceMin = 0.5;
/** The round trips of a campaign, each of which needs a majority: pre-vote, vote and the new leader's first commit. */
const phases = 3;

export function livenessBoundMs(options: LivenessBoundOptions): number {
  const { quality, votersMin, votersMax, electionTimeoutMs } = options;
  const inTime = (1 - quality.lossChance) * (1 - quality.stragglerChance);
  let succeeds = 1;
  for (let voters = votersMin; voters <= votersMax; voters += 1) {
    const away = Math.min(options.away, Math.floor((voters - 1) / 2));
    const phaseSucceeds = atLeast(Math.floor(voters / 2), voters - 1 - away, inTime ** 2);
    succeeds = Math.min(succeeds, phaseSucceeds ** phases);
  }
  if (succeeds >= successChanceMin) return livenessMs;
  const campaigns = Math.ceil(Math.log(falseAlarmChance) / Math.log(1 - succeeds));
  return Math.max(livenessMs, campaigns * electionTimeoutMs);
}

/** The probability that at least `needed` of `count` independent events occur, each with probability `chance`. */
function atLeast(needed: number, count: number, chance: number): number {
  let sum = 0;
  let ways = 1;
  for (let happened = 0; happened <= count; happened += 1) {
    if (happened >= needed) sum += ways * chance ** happened * (1 - chance) ** (count - happened);
    ways = (ways * (count - happened)) / (happened + 1);
  }
  return Math.min(1, sum);
}
