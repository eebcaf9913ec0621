/** What every handler of the front works with. */
import type { NodeFacade } from '../service/admin-service.ts';
import type { Config } from '../config/config.ts';
import type { Logger } from '../base/logger.ts';
import type { FrontMetrics } from '../metrics/ports.ts';

export interface FrontContext {
  readonly node: NodeFacade;
  readonly config: Config;
  readonly logger: Logger;
  readonly metrics: FrontMetrics;
}

/** Returns a getter for state that all requests of one server share. The state is created on first use. */
export function perServer<State>(create: (context: FrontContext) => State): (context: FrontContext) => State {
  const states = new WeakMap<FrontContext, State>();
  return (context) => {
    if (!states.has(context)) states.set(context, create(context));
    return states.get(context) as State;
  };
}
