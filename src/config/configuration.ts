/**
 * Merges a node's configuration: flags override the environment, which overrides the file and then the defaults. Each
 * setting records its source, for error messages and `flotilla config`.
 */
import { hostPortPattern } from '../api/member-fields.ts';
import { dirname, resolve } from 'node:path';
import { formatAddress, isWildcard } from '../base/addresses.ts';
import { trimmedLabels } from '../topology/labels.ts';
import { isSameAddress, withScheme } from '../api/url-scheme.ts';
import type { AdvertiseOrigins, Config } from './config.ts';
import { checkKeys, checkTogether } from './checks.ts';
import { isSection } from './declaration.ts';
import { ConfigDraft, type Setting } from './draft.ts';
import { readEnvironment, type Environment } from './environment.ts';
import { readConfigFile, syntaxExpectedIn } from './file.ts';
import { reviewUnknownVariables } from './misspelled-variables.ts';
import { refuseMistakenValues } from './mistaken-values.ts';
import { normalizeOrigins } from './origins.ts';
import { configKeys, configSchema, environmentName } from './schema.ts';
import { readValue, unitMistakeIn } from './values.ts';

/** One value given on the command line. */
export interface Flag {
  /** As the user typed it: `--port`, `--set`. */
  readonly name: string;
  /** Dotted: `http.port`. */
  readonly path: string;
  readonly text: string;
}

export interface ConfigurationInput {
  /** Path of the JSON file; undefined when none was named. */
  readonly file: string | undefined;
  /** A later flag wins over an earlier one. */
  readonly flags: readonly Flag[];
  readonly environment: Environment;
}

export type ConfigurationResult =
  | {
      readonly type: 'ok';
      readonly config: Config;
      readonly settings: readonly Setting[];
      readonly advertiseOrigins: AdvertiseOrigins;
      /** Whether `labels` was given, rather than being the default. */
      readonly setsLabels: boolean;
      /** Warnings that do not prevent a start, one line each. */
      readonly notices: readonly string[];
    }
  /** One line each: the key, what was expected, what was found and where. */
  | { readonly type: 'bad'; readonly problems: readonly string[] };

const bootstrapKeys = [...configKeys.keys()].filter((path) => path.startsWith('bootstrap.'));

export function loadConfiguration(input: ConfigurationInput): ConfigurationResult {
  const draft = new ConfigDraft();
  addDefaults(draft);
  if (input.file !== undefined && !addFile(draft, input.file)) return bad(draft);
  const environment = readEnvironment(input.environment);
  for (const [path, text] of environment.values) addValue(draft, { path, given: text, source: environmentName(path) });
  for (const flag of [...environment.labels, ...input.flags]) addFlag(draft, flag);
  refuseMistakenValues(draft);
  normalizeOrigins(draft);
  derive(draft, input.file);
  trimLabels(draft);
  refuseEmptyVariables(draft, environment.empty);
  const flagged = input.flags.map(({ path }) => path);
  reviewUnknownVariables(draft, { variables: environment.unknown, hasFile: input.file !== undefined, flagged });
  const result = draft.toObject();
  // A joining node needs no bootstrap section, so its settings must not be reported as missing.
  if (draft.has('join') && !bootstrapKeys.some((path) => draft.has(path))) delete result['bootstrap'];
  for (const problem of checkKeys(result)) {
    draft.add({ ...problem, found: draft.textsWithUnit.get(problem.path) ?? problem.found });
  }
  if (draft.hasProblems()) return bad(draft);
  // Adding and deleting properties left `result` as a hash table in V8. A copy has fast properties again.
  const config = { ...result } as unknown as Config;
  for (const problem of checkTogether(config)) draft.add(problem);
  if (draft.hasProblems()) return bad(draft);
  const advertiseOrigins = { http: advertiseOrigin(draft, 'http'), peer: advertiseOrigin(draft, 'peer') };
  const notices = [...draft.notices, ...bootstrapMismatches(config)];
  const setsLabels = draft.sourceOf('labels') !== 'default';
  return { type: 'ok', config, settings: draft.settings(), advertiseOrigins, setsLabels, notices };
}

/** `bootstrap.nodes` stays as it is, because it must equal the list that the other members have stored. */
function trimLabels(draft: ConfigDraft): void {
  const isText = (value: unknown): value is string => typeof value === 'string';
  const replace = (path: string, value: unknown): void => draft.set(path, value, draft.sourceOf(path) ?? 'default');
  const labels = draft.get('labels');
  if (isPlainObject(labels) && Object.values(labels).every(isText))
    replace('labels', trimmedLabels(labels as Config['labels']));
  const zones = draft.get('placement.leaderZones');
  if (Array.isArray(zones) && zones.every(isText))
    replace(
      'placement.leaderZones',
      zones.map((zone) => zone.trim() || zone),
    );
}

function advertiseOrigin(draft: ConfigDraft, listener: 'http' | 'peer'): AdvertiseOrigins['http'] {
  const source = draft.sourceOf(`${listener}.advertise`) ?? 'derived';
  if (source === 'derived') return source;
  const others = ['host', 'port'].map((key) => draft.sourceOf(`${listener}.${key}`));
  const isOverridden = source.startsWith('file ') && others.some((other) => other !== source && other !== 'derived');
  return isOverridden ? 'overridden' : 'fixed';
}

/** A mismatch is right for a member that has moved, and a mistake in a new cluster. */
function bootstrapMismatches(config: Config): string[] {
  const listed = config.bootstrap?.nodes.find(({ nodeId }) => nodeId === config.nodeId);
  return (['http', 'peer'] as const).flatMap((listener) => {
    const { advertise } = config[listener];
    if (listed === undefined || isSameAddress(listed[listener], advertise)) return [];
    return `${listener}.advertise is ${advertise}, but bootstrap.nodes lists ${listed[listener]}: they should differ only if this node has moved`;
  });
}

function bad(draft: ConfigDraft): ConfigurationResult {
  return { type: 'bad', problems: draft.problemLines() };
}

function addDefaults(draft: ConfigDraft): void {
  for (const [path, declaration] of configKeys) draft.set(path, declaration.default, 'default');
}

/** Returns false if the file could not be parsed. */
function addFile(draft: ConfigDraft, file: string): boolean {
  const source = `file ${file}`;
  const read = readConfigFile(file);
  if (read.type === 'bad') {
    draft.add(read.problem);
    return false;
  }
  for (const [name, value] of Object.entries(read.content)) {
    if (name.includes('.') && configKeys.has(name)) {
      const expected = `nested objects, like { "${name.replace('.', '": { "')}": ${JSON.stringify(value)} } }`;
      draft.add({ path: name, expected, found: name, source });
    } else if (!isSectionName(name)) addValue(draft, { path: name, given: value, source });
    else if (!isPlainObject(value)) draft.add({ path: name, expected: 'an object', found: value, source });
    else for (const [key, given] of Object.entries(value)) addValue(draft, { path: `${name}.${key}`, given, source });
  }
  resolveFiles(draft, dirname(file), source);
  return true;
}

/** Lets a configuration file and the files that it names move together. */
function resolveFiles(draft: ConfigDraft, directory: string, source: string): void {
  for (const [path, { reads }] of configKeys) {
    const value = draft.get(path);
    if (reads === 'file' && typeof value === 'string' && value !== '')
      draft.set(path, resolve(directory, value), source);
  }
  // A plain relative `dataDir` must keep pointing into the working directory, where existing nodes have their data.
  const dataDir = draft.get('dataDir');
  const within = typeof dataDir === 'string' ? /^\$\{configDir\}(\/.*)?$/s.exec(dataDir) : null;
  if (within !== null) draft.set('dataDir', resolve(directory, `.${within[1] ?? ''}`), source);
}

function addFlag(draft: ConfigDraft, { name, path, text }: Flag): void {
  if (path.startsWith('labels.') && path !== 'labels.') {
    const before = draft.get('labels');
    draft.set('labels', { ...(isPlainObject(before) ? before : {}), [path.slice('labels.'.length)]: text }, name);
  } else if (isSectionName(path)) {
    draft.add({ path, expected: `a setting in this section (${path}.<name>=<value>)`, found: text, source: name });
  } else addValue(draft, { path, given: text, source: name });
}

function isSectionName(name: string): boolean {
  return Object.entries(configSchema.properties).some(([key, schema]) => key === name && isSection(schema));
}

interface GivenValue {
  readonly path: string;
  readonly given: unknown;
  readonly source: string;
}

/** PEM, PEM in base64, or a token. Taken for a path, it would appear in errors and in `flotilla config`. */
const inlineSecret = /-----BEGIN |LS0tLS1CRUdJT|flt_[\w-]{43}/;

function addValue(draft: ConfigDraft, { path, given, source }: GivenValue): void {
  const declaration = configKeys.get(path);
  if (declaration === undefined) return draft.add({ path, expected: undefined, found: undefined, source });
  if (declaration.reads === 'file' && inlineSecret.test(JSON.stringify(given))) {
    return draft.add({ path, expected: 'the path of a file, not its content', found: '(hidden)', source });
  }
  const value = typeof given === 'string' ? readValue(declaration, given) : given;
  if (value === undefined) {
    const cause = unitMistakeIn(declaration, String(given));
    return draft.add({ path, expected: declaration.expected, found: given, cause, source });
  }
  const expected = typeof given === 'string' && declaration.reads === 'json' ? syntaxExpectedIn(given) : undefined;
  if (expected !== undefined) return draft.add({ path, expected, found: given, source });
  draft.set(path, value, source);
  const hasUnit = declaration.unit !== undefined && typeof given === 'string' && Number(given) !== value;
  if (hasUnit) draft.textsWithUnit.set(path, given);
  else draft.textsWithUnit.delete(path);
}

/**
 * An empty variable counts as unset, unless the fallback would choose the node's identity, directory or cluster, or
 * leave it open. A template that failed to expand must not start an empty store, or one without tokens or TLS.
 */
function refuseEmptyVariables(draft: ConfigDraft, emptyPaths: readonly string[]): void {
  const refuse = (path: string, fallback: string): void => {
    const expected = `a value (unset the variable to use the default, which ${fallback})`;
    draft.add({ path, expected, found: '', source: environmentName(path) });
  };
  for (const path of emptyPaths) {
    const source = draft.sourceOf(path === 'join' ? 'bootstrap.nodes' : path) ?? 'none';
    if (['nodeId', 'dataDir', 'bootstrap.nodes', 'join'].includes(path)) {
      if (source === 'derived') refuse(path, 'may start a new store');
    } else if (['auth.required', 'tls.certFile'].includes(path) && draft.get('insecure') !== true) {
      if (source === 'default' || source === 'none') refuse(path, 'is off');
    }
  }
}

/** Accepts `host:port` and a trailing slash. A bare address uses TLS if this node or another address does. */
function completeJoinUrls(draft: ConfigDraft): void {
  const given = draft.get('join');
  if (!Array.isArray(given) || !given.every((address) => typeof address === 'string')) return;
  const usesTls = draft.get('tls.http') !== 'off' || given.some((address) => address.startsWith('https://'));
  const urls = given.map((address) => {
    const isBare = new RegExp(hostPortPattern).test(address);
    return isBare ? `${usesTls ? 'https' : 'http'}://${address}` : address.replace(/(?<=[^/])\/$/, '');
  });
  draft.set('join', urls, draft.sourceOf('join') ?? 'derived');
}

/** Fills in defaults that depend on other settings. With no file, `bootstrap` or `join`, the node runs alone. */
function derive(draft: ConfigDraft, file: string | undefined): void {
  const isQuickStart = file === undefined && !draft.has('bootstrap.nodes');
  const alone = isQuickStart && !draft.has('join');
  const fill = (path: string, value: unknown): void => {
    if (!draft.has(path)) draft.set(path, value, 'derived');
  };
  if (alone) fill('nodeId', 'n1');
  if (isQuickStart && draft.has('nodeId')) {
    fill('dataDir', `data/${String(draft.get('nodeId'))}`);
    fill('http.port', 7001);
  }
  const httpPort = draft.get('http.port');
  if (isQuickStart && typeof httpPort === 'number') fill('peer.port', httpPort + 100);
  fill('http.host', '127.0.0.1');
  fill('peer.host', '127.0.0.1');
  for (const mode of ['tls.http', 'tls.peer']) {
    if (draft.has('tls.certFile') && draft.sourceOf(mode) === 'default') draft.set(mode, 'required', 'derived');
  }
  completeJoinUrls(draft);
  const listed = ownEntry(draft);
  fill('http.advertise', listed?.['http'] ?? reachable(draft, 'http', 'http://'));
  const url = draft.get('http.advertise');
  // A cluster that was created without TLS keeps its http:// URLs in `bootstrap.nodes`.
  if (draft.get('tls.http') === 'required' && typeof url === 'string') {
    draft.set('http.advertise', withScheme(url, 'https'), draft.sourceOf('http.advertise') ?? 'derived');
  }
  fill('peer.advertise', listed?.['peer'] ?? reachable(draft, 'peer', ''));
  for (const listener of ['http', 'peer']) {
    const host = draft.get(`${listener}.host`);
    if (draft.has(`${listener}.advertise`) || typeof host !== 'string' || !isWildcard(host)) continue;
    const expected = `an address that other machines can reach, because ${listener}.host is ${host}`;
    draft.add({ path: `${listener}.advertise`, expected, found: undefined });
  }
  if (!alone) return;
  // Only a lone node has defaults. Several initial members must name the layout, so that all versions agree on it.
  fill('bootstrap.partitions', 'auto');
  fill('bootstrap.replicationFactor', 'auto');
  const self = { nodeId: draft.get('nodeId'), peer: draft.get('peer.advertise'), http: draft.get('http.advertise') };
  fill('bootstrap.nodes', [self]);
}

function ownEntry(draft: ConfigDraft): Record<string, unknown> | undefined {
  const members = draft.get('bootstrap.nodes');
  if (!Array.isArray(members)) return undefined;
  return (members as unknown[]).filter(isPlainObject).find((member) => member['nodeId'] === draft.get('nodeId'));
}

/** The bind address in advertised form. Undefined for a wildcard, which other hosts cannot connect to. */
function reachable(draft: ConfigDraft, listener: 'http' | 'peer', scheme: string): string | undefined {
  const host = draft.get(`${listener}.host`);
  const port = draft.get(`${listener}.port`);
  if (typeof host !== 'string' || typeof port !== 'number' || isWildcard(host)) return undefined;
  return scheme + formatAddress({ host, port });
}

function isPlainObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
