/** The operator's calls, which any node serves: the status of an upgrade, and finalizing it. */
import * as v from 'valibot';
import type { Infer } from '../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { metadataPartition } from '../map/records.ts';
import { isUnanswered, unknownAfterRefusal, type LeaderCalls, type LeaderCall } from '../routing/leader-calls.ts';
import type { LevelExchange } from './level-exchange.ts';
import { levelSchema } from './level-report.ts';
import type { NodeLevels } from './node-levels.ts';
import { blockersOf, upgradeStatus, type UpgradeStatus } from './upgrade-status.ts';

export interface UpgradePorts {
  readonly levels: NodeLevels;
  readonly levelExchange: LevelExchange;
  readonly questions: LeaderCalls;
  readonly controller: {
    leads(): boolean;
    raiseLevel(level: number, deadlineAt: number): Promise<boolean>;
  };
}

export type FinalizeOutcome =
  /** The level is active, and every reachable member knows it. */
  | { readonly type: 'finalized'; readonly status: UpgradeStatus }
  /** Nothing was started. */
  | { readonly type: 'refused' | 'no_leader'; readonly detail: string }
  /** The raise may have started. If so, the controller completes it once every member is reachable. */
  | { readonly type: 'unknown'; readonly detail: string };

const responseSchema = v.variant('type', [
  v.object({ type: v.picklist(['active', 'raising']) }),
  v.object({ type: v.literal('refused'), detail: v.string() }),
]);
type UpgradeLeaderResponse = Infer<typeof responseSchema>;
type UpgradeRefused = Extract<UpgradeLeaderResponse, { readonly type: 'refused' }>;

const notConfirmed: FinalizeOutcome = {
  type: 'unknown',
  detail: 'the new feature level was not confirmed in time: check "flotilla upgrade status", then finalize again',
};

export class Upgrade {
  readonly #ports: UpgradePorts;
  readonly #finalize: LeaderCall<{ readonly level: number }, UpgradeLeaderResponse>;

  constructor(ports: UpgradePorts) {
    this.#ports = ports;
    this.#finalize = {
      kind: 'cluster.finalize',
      payload: v.object({ level: levelSchema }),
      result: responseSchema,
      handle: (_partition, { level }, deadlineAt) => this.#finalizeAsLeader(level, deadlineAt),
    };
  }

  register(server: RpcRegistry): void {
    this.#ports.questions.register(server, this.#finalize);
  }

  /** Needs no leader. */
  async status(): Promise<UpgradeStatus> {
    const members = await this.#ports.levelExchange.survey();
    return upgradeStatus(this.#ports.levels.report(), members);
  }

  /** Activates the level, by default the one that this node supports. Safe to repeat. */
  async finalize(deadlineAt: number, level = this.#ports.levels.report().supported): Promise<FinalizeOutcome> {
    const { levels, levelExchange, questions } = this.#ports;
    // Checked here as well as on the leader, so that the blockers are named even while the metadata group has none.
    const refused = await this.#refusal(level);
    if (refused !== undefined) return refused;
    if (levels.active() < level) {
      let lostResponses = 0;
      const onResponseLost = (): void => void (lostResponses += 1);
      const args = { partition: metadataPartition, payload: { level }, deadlineAt, onResponseLost };
      const response = await questions.ask(this.#finalize, args);
      if (isUnanswered(response)) {
        if (response.asked) return notConfirmed;
        return { type: 'no_leader', detail: 'no leader of the metadata group responded in time' };
      }
      if (response.type === 'refused') return lostResponses > 0 ? unknownAfterRefusal(response.detail) : response;
      if (response.type === 'raising') return notConfirmed;
    }
    const members = await levelExchange.raiseAll({ promised: level, active: level });
    // A member that did not respond counts as unreachable. It asks its peers until it has learned the level.
    if (levels.active() < level) return notConfirmed;
    return { type: 'finalized', status: upgradeStatus(levels.report(), members) };
  }

  async #finalizeAsLeader(level: number, deadlineAt: number): Promise<UpgradeLeaderResponse | undefined> {
    const { controller, levels } = this.#ports;
    if (!controller.leads()) return undefined;
    const refused = await this.#refusal(level);
    if (refused !== undefined) return refused;
    if (!(await controller.raiseLevel(level, deadlineAt))) return undefined;
    return { type: levels.active() >= level ? 'active' : 'raising' };
  }

  /** Not needed for safety. It keeps a raise that cannot complete from ending the option to roll back. */
  async #refusal(level: number): Promise<UpgradeRefused | undefined> {
    const { levels, levelExchange } = this.#ports;
    if (levels.active() >= level) return undefined;
    const blockers = blockersOf(await levelExchange.survey(), level);
    if (blockers.length === 0 || levels.active() >= level) return undefined;
    return { type: 'refused', detail: `The upgrade cannot be finalized. ${blockers.join('. ')}.` };
  }
}
