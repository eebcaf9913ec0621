/**
 * The types and defaults of a node's settings, derived from the declarations in schema.ts and `sections/`. Most modules
 * import this file, so it must not load the validator.
 */
import { isSection, type ConfigSchema, type ValueOf } from './declaration.ts';
import { configSchema } from './schema.ts';

export type { InitialMemberConfig } from './sections/bootstrap.ts';

type Declared = ValueOf<typeof configSchema>;
type Values<Name extends keyof Declared> = Declared[Name];

/** Sections are repeated here only to give their types a name. */
export interface Config extends Omit<Declared, 'bootstrap' | 'join' | 'peer'> {
  /** A node has either `bootstrap` or `join`. */
  readonly bootstrap: BootstrapConfig | undefined;
  readonly join?: Values<'join'> | undefined;
  readonly http: HttpConfig;
  readonly peer: PeerConfig;
  readonly tls: TlsConfig;
  readonly auth: AuthConfig;
  readonly cors: CorsConfig;
  readonly raft: RaftConfig;
  readonly state: StateConfig;
  readonly snapshots: SnapshotConfig;
  readonly placement: PlacementConfig;
  readonly scrub: ScrubConfig;
  readonly storage: StorageConfig;
  readonly transport: TransportConfig;
  readonly limits: LimitsConfig;
  readonly watch: WatchConfig;
  readonly metrics: MetricsConfig;
}

/* oxlint-disable typescript/no-empty-object-type -- Unlike aliases, interfaces keep their published names. */
export interface BootstrapConfig extends Values<'bootstrap'> {}
export interface HttpConfig extends Values<'http'> {}
export interface PeerConfig extends Omit<Values<'peer'>, 'addresses'> {
  readonly addresses?: Values<'peer'>['addresses'];
}
export interface TlsConfig extends Values<'tls'> {}
export interface AuthConfig extends Values<'auth'> {}
export interface CorsConfig extends Values<'cors'> {}
export interface RaftConfig extends Values<'raft'> {}
export interface StateConfig extends Values<'state'> {}
export interface SnapshotConfig extends Values<'snapshots'> {}
export interface PlacementConfig extends Values<'placement'> {}
export interface ScrubConfig extends Values<'scrub'> {}
export interface StorageConfig extends Values<'storage'> {}
export interface TransportConfig extends Values<'transport'> {}
export interface LimitsConfig extends Values<'limits'> {}
export interface WatchConfig extends Values<'watch'> {}
export interface MetricsConfig extends Values<'metrics'> {}
/* oxlint-enable typescript/no-empty-object-type */

/**
 * How each `advertise` setting was given. `overridden`: by the file, with the listener set elsewhere, as by `--port`.
 * Only a `fixed` address stays when its listener moves.
 */
export type AdvertiseOrigins = Readonly<Record<'http' | 'peer', 'fixed' | 'overridden' | 'derived'>>;

/** The settings whose default does not depend on other settings. */
export const defaults = defaultOf(configSchema) as Omit<Config, 'nodeId' | 'dataDir' | 'http' | 'peer' | 'bootstrap'>;

function defaultOf(schema: ConfigSchema): unknown {
  if (!isSection(schema)) return schema.default;
  const entries = Object.entries(schema.properties)
    .map(([name, child]) => [name, defaultOf(child)] as const)
    .filter(([, value]) => value !== undefined);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}
