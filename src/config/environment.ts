/** Picks the settings out of the environment, without the variables of Kubernetes and of the client commands. */
import { configKeys, environmentName } from './schema.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export interface EnvironmentSettings {
  /** The text of each setting, by dotted path. */
  readonly values: ReadonlyMap<string, string>;
  /** Variables that set one label: `FLOTILLA_LABELS_ZONE` acts like `--set labels.zone`. */
  readonly labels: readonly LabelVariable[];
  /** Paths of the settings whose variable is defined but empty. */
  readonly empty: readonly string[];
  /** The text of the other variables that begin with `FLOTILLA_` in any case, by name. */
  readonly unknown: ReadonlyMap<string, string>;
}

interface LabelVariable {
  readonly name: string;
  readonly path: string;
  readonly text: string;
}

/** Read or set by the client commands, not by a node. */
const clientVariables = new Set([
  'FLOTILLA_SERVER',
  'FLOTILLA_DISCOVERY',
  'FLOTILLA_CA',
  'FLOTILLA_TOKEN',
  'FLOTILLA_TOKEN_FILE',
  'FLOTILLA_ALLOW_TOKEN_OVER_HTTP',
  'FLOTILLA_LOCK_NAME',
  'FLOTILLA_LOCK_TOKEN',
  'FLOTILLA_LOCK_KEY',
  'FLOTILLA_EVENT_TYPE',
  'FLOTILLA_EVENT_KEY',
  'FLOTILLA_EVENT_KEY_BASE64',
  'FLOTILLA_EVENT_REVISION',
  'FLOTILLA_EVENT_ETAG',
  'FLOTILLA_EVENT_CONTENT_TYPE',
  'FLOTILLA_EVENT_CURSOR',
  'FLOTILLA_EVENT_COUNT',
]);
const pathsByVariable = new Map([...configKeys.keys()].map((path) => [environmentName(path), path]));

export function readEnvironment(environment: Environment): EnvironmentSettings {
  const values = new Map<string, string>();
  const labels: LabelVariable[] = [];
  const empty: string[] = [];
  const unknown = new Map<string, string>();
  for (const [name, text] of Object.entries(environment)) {
    if (text === undefined || !/^FLOTILLA_/i.test(name)) continue;
    if (clientVariables.has(name) || isServiceLink(name, text)) continue;
    const path = pathsByVariable.get(name);
    const label = /^FLOTILLA_LABELS_([A-Z0-9]\w{0,63})$/.exec(name)?.[1]?.toLowerCase();
    if (text.trim() === '') {
      if (path !== undefined) empty.push(path);
    } else if (label !== undefined) labels.push({ name, path: `labels.${label}`, text: text.trim() });
    else if (path === undefined) unknown.set(name, text);
    else values.set(path, text);
  }
  return { values, labels, empty, unknown };
}

/**
 * Kubernetes injects these for every Service in the namespace. For a Service named flotilla-peer or flotilla-http,
 * `<SERVICE>_PORT` is also the name of a setting, so only its value tells them apart.
 */
function isServiceLink(name: string, text: string): boolean {
  if (name.endsWith('_PORT') && /^(tcp|udp|sctp):\/\//.test(text)) return true;
  return /_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?)$/.test(name);
}
