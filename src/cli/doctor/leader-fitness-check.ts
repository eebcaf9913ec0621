/** The nodes that the cluster keeps leaders off, and why. */
import { FlotillaError } from '../../client/connect.ts';
import { warn, type Finding } from './finding.ts';
import type { Observation } from './observation.ts';

const explanations: Readonly<Record<string, { readonly symptom: string; readonly remedy: string }>> = {
  stalls: { symptom: 'keeps stalling', remedy: 'Check its machine for CPU limits, swapping and pauses.' },
  disconnects: { symptom: 'keeps disconnecting', remedy: 'Check its log for restarts, and its network.' },
  loses_leaderships: { symptom: 'keeps losing its leaderships', remedy: 'Check its disk and its network.' },
  cut_link: { symptom: 'has no link to a node that others reach', remedy: 'Repair that link.' },
  thin_link: { symptom: 'has a link that is too thin for its traffic', remedy: 'Check the bandwidth of its network.' },
  slow: {
    symptom: 'responds much more slowly than its peers',
    remedy: 'Check its network. If it is meant to be distant, give it a zone label of its own.',
  },
};

const unknownCause = { symptom: 'is unfit to lead', remedy: 'Check its log.' };

/** Returns nothing if every node is fit to lead. */
export function unfitNodeFindings({ stats }: Pick<Observation, 'stats'>): Finding[] {
  if (stats instanceof FlotillaError) return [];
  const verdicts = new Map(stats.flatMap(({ unfitToLead = [] }) => unfitToLead).map((one) => [one.nodeId, one]));
  return [...verdicts.values()].map(({ nodeId, cause, remainingMs }) => {
    const { symptom, remedy } = explanations[cause] ?? unknownCause;
    const wait = `Leaders may return once it has been well for another ${Math.ceil(remainingMs / 1000)} s.`;
    return warn(
      `leaders stay off ${nodeId}, because it ${symptom}`,
      `${remedy} ${wait} See docs/operations/monitoring.md#unfit-nodes.`,
    );
  });
}
