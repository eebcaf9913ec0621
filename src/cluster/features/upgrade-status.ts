/** The state of an upgrade, as one node derives it from the members' reports. */
import { featureLevels } from '../../base/feature-levels.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { MemberLevels } from './level-exchange.ts';
import type { LevelReport } from './level-report.ts';
import { tooOld } from './node-levels.ts';

export interface UpgradeStatus {
  /**
   * `finalized`: the supported level is active. `raising`: a member has promised a level that is not active yet, and
   * can no longer be rolled back. `pending`: no reachable member has.
   */
  readonly state: 'finalized' | 'raising' | 'pending';
  readonly activeLevel: number;
  /** The highest level of the reporting node's build, which finalizing activates. */
  readonly supportedLevel: number;
  readonly features: readonly { readonly name: string; readonly level: number; readonly enabled: boolean }[];
  readonly nodes: readonly NodeUpgradeStatus[];
  /** Why the upgrade cannot be finalized now, one entry per member. */
  readonly blockers: readonly string[];
}

/** The levels are null if the node is unreachable. */
export interface NodeUpgradeStatus {
  readonly nodeId: NodeId;
  readonly reachable: boolean;
  readonly supportedLevel: number | null;
  readonly promisedLevel: number | null;
  readonly activeLevel: number | null;
}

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
