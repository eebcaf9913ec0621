/** The state of an upgrade, as one node derives it from the members' reports. */
import type { ResponseBody } from '../../api/schemas.ts';
import { featureLevels } from '../../core/feature-levels.ts';
import type { MemberLevels } from './level-exchange.ts';
import type { LevelReport } from './level-report.ts';
import { tooOld } from './node-levels.ts';

/**
 * `finalized`: the supported level is active. `raising`: a member has promised a level that is not active yet, and can
 * no longer be rolled back. `pending`: no reachable member has. `supportedLevel`, which finalizing activates, is that
 * of the reporting node's build. `blockers` says, per member, why the upgrade cannot be finalized now.
 */
export type UpgradeStatus = ResponseBody<'upgrade'>;

export function upgradeStatus({ active, supported }: LevelReport, members: MemberLevels): UpgradeStatus {
  const isRaising = [...members.values()].some((report) => report !== undefined && report.promised > active);
  return {
    state: isRaising ? 'raising' : active < supported ? 'pending' : 'finalized',
    activeLevel: active,
    supportedLevel: supported,
    features: Object.entries(featureLevels).map(([name, level]) => ({ name, level, enabled: level <= active })),
    nodes: [...members].map(([nodeId, report]) => ({
      nodeId,
      reachable: report !== undefined,
      supportedLevel: report?.supported ?? null,
      promisedLevel: report?.promised ?? null,
      activeLevel: report?.active ?? null,
    })),
    blockers: active < supported ? blockersOf(members, supported) : [],
  };
}

export function blockersOf(members: MemberLevels, required: number): readonly string[] {
  return [...members].flatMap(([nodeId, report]) => {
    if (report === undefined) return [`${nodeId} is unreachable: start it or remove it from the cluster`];
    return report.supported < required ? [tooOld(nodeId, { supported: report.supported, required })] : [];
  });
}
