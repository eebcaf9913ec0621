/** Whether the cluster survives the loss of a whole zone. */
import { layoutOf } from '../../topology/status-layout.ts';
import {
  describeSurvival,
  describeZoneLosses,
  nameZones,
  nodesWithoutZone,
  survivalOf,
} from '../../topology/survival.ts';
import { criticalZones, similarZones, spansZones, zoneAdvice } from '../../topology/zone-advice.ts';
import { FlotillaError } from '../../client/connect.ts';
import { ok, orOk, skip, warn, type Check, type Finding } from './finding.ts';
import type { Observation } from './observation.ts';

export const zones: Check = (observation) => [...labelFindings(observation), ...survivalFindings(observation)];

function labelFindings({ status, stats }: Observation): Finding[] {
  const members = status.nodes.filter(({ state }) => state !== 'removed');
  const configured = new Map(stats instanceof FlotillaError ? [] : stats.map(({ id, zone }) => [id, zone]));
  const unapplied = members.filter(({ nodeId, labels: { zone = '' } }) => (configured.get(nodeId) ?? zone) !== zone);
  const manual = 'See docs/operations/cluster.md#change-labels.';
  const findings = similarZones(members.map(({ labels }) => labels['zone'])).map((problem) =>
    warn(problem, `Spell each zone in one way. ${manual}`),
  );
  if (unapplied.length === 0) return findings;
  return [
    ...findings,
    warn(
      `labels.zone is not in effect on ${unapplied.map(({ nodeId }) => nodeId).join(', ')}`,
      `A change applies after a minute. If this lasts, restart once with --set applyLabels=true. ${manual}`,
    ),
  ];
}

function survivalFindings({ status }: Observation): readonly Finding[] {
  const layout = layoutOf(status);
  const survival = survivalOf(layout);
  if (survival.zones.length === 0) return [ok('no node has a zone label')];
  const unlabelled = nodesWithoutZone(layout);
  const partlyLabelled =
    unlabelled.length > 0 &&
    warn(
      `${unlabelled.join(', ')} ${unlabelled.length === 1 ? 'has' : 'have'} no zone label, so the effect of losing a zone is unknown`,
      'Set labels.zone on every node, and restart the changed nodes one at a time.',
    );
  if (!spansZones(layout.nodes)) {
    return orOk([partlyLabelled], `everything runs in ${nameZones(survival.zones, 'and')}, which must not fail`);
  }
  if (survival.nodes < 0) return [skip('a quorum is already lost', 'Bring the nodes back, and run doctor again.')];
  const losses = describeZoneLosses(criticalZones(survival), layout.partitions.length);
  const { target, auto } = status.replication;
  return orOk(
    [partlyLabelled, losses.length > 0 && warn(losses.join('; '), zoneAdvice(layout, target, auto))],
    describeSurvival(survival, layout.partitions.length),
  );
}
