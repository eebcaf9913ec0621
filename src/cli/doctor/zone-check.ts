/** Whether the cluster survives the loss of a whole zone. */
import { layoutOf } from '../../base/status-layout.ts';
import { describeSurvival, describeZoneLosses, nameZones, nodesWithoutZone, survivalOf } from '../../base/survival.ts';
import { criticalZones, spansZones, zoneAdvice } from '../../base/zone-advice.ts';
import { ok, orOk, skip, warn, type Check } from './finding.ts';

export const zones: Check = ({ status }) => {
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
  return orOk(
    [partlyLabelled, losses.length > 0 && warn(losses.join('; '), zoneAdvice(layout, status.replication?.target ?? 3))],
    describeSurvival(survival, layout.partitions.length),
  );
};
