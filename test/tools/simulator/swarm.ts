/**
 * The parameters that a seed selects: cluster size, network and disk quality, and the kinds and rates of faults. Each
 * seed omits some kinds of fault and injects others often, so that faults combine in more ways than with one average
 * mix (Groce et al., "Swarm Testing", 2012). All parameters stay within the guarantees, so a violation is always a bug.
 */
import type { FaultKind } from './faults/faults.ts';
import type { SwarmParameters } from './swarm-parameters.ts';

export interface Swarm extends SwarmParameters {
  /** Declared apart from the other parameters, because its type derives from the faults, which read those. */
  readonly faults: readonly FaultKind[];
}
