/** Formats the plan, the result and the data loss of a forced recovery for the terminal. */
import type { ClusterRecoveryPlan } from '../../server/recovery/decide.ts';
import type { SurvivorInventory, SurveyedReplica } from '../../server/recovery/survey.ts';
import { votersOf, type SurvivingReplica, type RecoveryDecision } from '../../server/recovery/verdicts.ts';
import { byteCells, groupCell } from '../cluster/lines.ts';
import { table } from '../terminal/table.ts';
import { escapeField } from '../terminal/escape.ts';

const headings = ['partition', 'voters', 'left', 'last-index', 'last-term', 'committed', 'keys', 'bytes', 'unit'];

export function surveyLines({ replicas }: SurvivorInventory): string[] {
  const rows = replicas.map((replica) => [
    groupCell(replica.partition),
    votersOf(replica).join(','),
    ...replicaCells(replica),
  ]);
  return table([headings.filter((heading) => heading !== 'left'), ...rows]);
}

export function decisionLines({ verdicts, lost, emptied }: ClusterRecoveryPlan): string[] {
  const rows = verdicts.map((verdict) => {
    const best = bestOf(verdict);
    const left = verdict.held.map(({ nodeId }) => nodeId).join(',');
    const cells =
      best === undefined
        ? ['', left, '', '', '', '', '', '']
        : [votersOf(best.replica).join(','), left, ...replicaCells(best.replica)];
    return [groupCell(verdict.partition), ...cells, outcome(verdict, emptied.includes(verdict.partition))];
  });
  return [
    ...table([[...headings, 'action'], ...rows]),
    '',
    ...summaryLines(
      verdicts,
      lost.map(({ nodeId }) => nodeId),
      emptied.length,
    ),
  ];
}

function bestOf(verdict: RecoveryDecision): SurvivingReplica | undefined {
  return verdict.type === 'recover' ? verdict.from : verdict.held[0];
}

function replicaCells({ lastIndex, lastTerm, appliedIndex, keys, bytes }: SurveyedReplica): string[] {
  return [...[lastIndex, lastTerm, appliedIndex, keys].map(String), ...byteCells(bytes)];
}

function outcome(verdict: RecoveryDecision, isEmptied: boolean): string {
  switch (verdict.type) {
    case 'alive':
      return 'none: the survivors have a majority';
    case 'stuck':
      return 'none: it has no majority, but none of its voters is named as lost';
    case 'recover':
    case 'empty': {
      const place = `on ${verdict.beginning.nodeId}, as incarnation ${verdict.beginning.incarnation}`;
      if (!isEmptied) return verdict.type === 'recover' ? `recover ${place}` : `fill from its parent ${place}`;
      return verdict.type === 'recover'
        ? `NO COMPLETE REPLICA LEFT: recover ${place}`
        : `NO REPLICA LEFT: recreate empty ${place}`;
    }
  }
}

function summaryLines(verdicts: readonly RecoveryDecision[], lost: readonly string[], empty: number): string[] {
  const recovered = verdicts.filter((verdict) => 'beginning' in verdict).length;
  if (recovered === 0) return ['No partition has lost its majority to these nodes: there is nothing to do.'];
  const uncertain = verdicts.flatMap((verdict) =>
    verdict.type === 'recover' ? verdict.from.replica.lastIndex - verdict.from.replica.appliedIndex : [],
  );
  const entries = uncertain.reduce((sum, count) => sum + count, 0);
  const caveat = 'They may include writes that returned an error.';
  return [
    `${recovered} of ${verdicts.length} partitions have lost their majority.`,
    ...(empty === 0 ? [] : [`${empty} of them have no surviving replica: their data is lost.`]),
    'Lost: any writes acknowledged after the end of these logs. Their number cannot be determined.',
    entries === 0
      ? 'Kept: everything in these logs, and all of it is known to be committed.'
      : `Kept: everything in these logs; ${entries} entries at their ends are not known to be committed. ${caveat}`,
    `Removed from the cluster: ${lost.join(', ')}. Never start them from their old directories where they cannot reach a survivor.`,
  ];
}

/** A recovery that loses one step of a cross-partition transaction leaves it partly applied. */
export function transactionLines({ verdicts }: ClusterRecoveryPlan): string[] {
  if (!verdicts.some(({ partition, type }) => partition !== 0 && (type === 'recover' || type === 'empty'))) return [];
  const warning = 'Recent transactions across partitions MAY BE LEFT HALF APPLIED, including acknowledged ones.';
  const rows = verdicts.flatMap((verdict) =>
    (bestOf(verdict)?.replica.transactions ?? []).map(({ id, committed, keys }) => [
      id,
      String(verdict.partition),
      committed ? 'committed' : 'prepared',
      keys.map((key) => escapeField(Buffer.from(key, 'base64'))).join(' '),
    ]),
  );
  if (rows.length === 0) return [warning];
  return [
    `${warning} These were unfinished, and resolve once the nodes run. Check their keys afterwards:`,
    ...table([['transaction', 'partition', 'state', 'locked keys'], ...rows.sort()]),
  ];
}

/** Warns of the effect on tokens of recovering the metadata group, which is partition 0. */
export function tokenLines({ verdicts }: ClusterRecoveryPlan): string[] {
  const { type } = verdicts.find(({ partition }) => partition === 0) ?? {};
  if (type !== 'recover' && type !== 'empty') return [];
  const loss =
    type === 'recover'
      ? 'Recent changes to tokens and roles may be lost, so REVOKED TOKENS MAY BE VALID AGAIN.'
      : 'All tokens and roles are lost. The bootstrap tokens in the settings of the nodes are stored again, EVEN IF ' +
        'THEY WERE REVOKED: replace their hashes before starting any node.';
  return [`Tokens stay required. ${loss} Afterwards, review "flotilla token ls" and "flotilla role ls".`];
}

const replacements =
  'A lost node that runs with an empty directory rejoins by itself. Replace the others with new nodes.';

export function doneLines(decision: ClusterRecoveryPlan, self: string, audit: string): string[] {
  const own = decision.beginnings.filter(({ nodeId }) => nodeId === self);
  const others = [...new Set(decision.beginnings.map(({ nodeId }) => nodeId))].filter((nodeId) => nodeId !== self);
  const partitions = own.length === 1 ? '1 partition has' : `${own.length} partitions have`;
  return [
    `${partitions} been recovered on ${self}. Decision ${decision.name}, recorded in ${audit}.`,
    others.length === 0
      ? `Start the surviving nodes. ${replacements}`
      : `Unless you already have, do the same on ${others.join(', ')}, with the same plans: it must be decision ${decision.name} there too. Then start all of them. ${replacements}`,
  ];
}
