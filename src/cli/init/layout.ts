/** The nodes, partitions and leader placement that the options of `flotilla init` describe. */
import { parseNodes, repeatPerHost, type NodeAddress } from '../../network/pki/node-list.ts';
import { SetupError } from '../../network/pki/setup-error.ts';

export interface InitOptions {
  readonly nodes: readonly string[];
  readonly out: string;
  readonly clusterName: string;
  readonly nodesPerHost?: number;
  readonly cores?: number;
  readonly partitions?: number | 'auto' | undefined;
  readonly replicationFactor?: string;
  readonly leaderZones?: readonly string[];
  readonly altNames?: readonly string[];
  readonly days?: number;
}

export interface Layout {
  readonly nodes: NodeAddress[];
  readonly partitions: number | 'auto';
  /** The initial number of copies. */
  readonly replicationFactor: number;
  /** The factor is 1 only for lack of nodes, and rises at the third. */
  readonly isFactorAuto: boolean;
  readonly leaders: 'together' | undefined;
}

/** The limit of `bootstrap.nodes`. */
export const initialMembersMax = 256;

/** Throws a `SetupError` if the options describe no valid cluster. */
export function layoutOf(options: InitOptions): Layout {
  const { nodesPerHost = 1, partitions = 'auto' } = options;
  const count = options.nodes.length * nodesPerHost;
  if (count < 1 || count > initialMembersMax) {
    throw new SetupError(
      `--nodes takes 1 to ${initialMembersMax} nodes in all, like n1=10.0.0.1,n2=10.0.0.2,n3=10.0.0.3.`,
    );
  }
  const replicationFactor = Number(options.replicationFactor ?? (count < 3 ? 1 : 3));
  if (replicationFactor > count) {
    throw new SetupError(`--replication-factor ${replicationFactor} needs at least as many nodes, not ${count}.`);
  }
  const nodes = parseNodes(repeatPerHost(options.nodes, nodesPerHost));
  const isFactorAuto = options.replicationFactor === undefined && replicationFactor === 1;
  const leaders = replicationFactor === count ? 'together' : undefined;
  return { nodes, partitions, replicationFactor, isFactorAuto, leaders };
}
