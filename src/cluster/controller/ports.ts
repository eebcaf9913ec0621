/** What the controller and its parts need from their node. */
import type { Config } from '../../config/config.ts';
import type { Transport } from '../../core/ports/transport.ts';
import type { StatusReports } from '../admin/status.ts';
import type { LocalReplicas } from '../routing/local-replicas.ts';
import type { JoinsPorts } from './members/joins.ts';
import type { PartitioningPorts } from './splits/partitioning.ts';
import type { MovesPorts } from './moves/moves.ts';
import type { Revocations } from './members/revocations.ts';
import type { SplitsPorts } from './splits/splits.ts';
import type { TeamsGoalPorts } from './moves/teams-goal.ts';
import type { LevelRaiserPorts } from '../features/level-raiser.ts';

export interface ControllerPorts
  extends
    Omit<JoinsPorts, 'limits'>,
    Omit<MovesPorts, 'limits' | 'confirm' | 'isUp' | 'map'>,
    Pick<TeamsGoalPorts, 'hasBootstrapped'>,
    Pick<PartitioningPorts, 'largeTags' | 'historyOf' | 'splitDelay' | 'spaceOf'> {
  readonly transport: JoinsPorts['transport'] & Pick<Transport, 'linked'>;
  readonly config: Pick<Config, 'placement' | 'raft' | 'storage'>;
  readonly splitHost: SplitsPorts['splitHost'];
  readonly levels: JoinsPorts['levels'] & LevelRaiserPorts['levels'];
  readonly levelExchange: LevelRaiserPorts['levelExchange'];
  readonly revocations: Pick<Revocations, 'revoke'>;
  readonly replicas: Pick<LocalReplicas, 'leader' | 'execute'>;
  /** Fetches the replica status of every node that responds. */
  readonly reports: () => Promise<StatusReports>;
  /** Called if a pass throws, which is a bug: a step must handle every expected failure. */
  readonly onFailure: (error: unknown) => void;
}
