/** Runs the commands for roles, tokens and authentication. */
import type { AuthStatus, Grants, Key, Role, TokenInfo } from '../../client/connect.ts';
import { grantsInJson } from '../../client/admin/auth.ts';
import { FlotillaError } from '../../client/flotilla-error.ts';
import { exitCodes, line, print, printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { table } from '../terminal/table.ts';
import { escapeField } from '../terminal/escape.ts';
import { resolveToken } from './token-name.ts';

export interface TokenFlags extends ClientFlags {
  readonly role: readonly string[];
  readonly ttl?: string;
}

export interface RotateFlags extends ClientFlags {
  readonly ttl?: string;
  readonly overlap?: string;
}

export interface LimitFlags extends ClientFlags {
  readonly rate: number | 'none';
}

export interface RevokeFlags extends ClientFlags {
  readonly force?: boolean;
}

export interface EnableFlags extends ClientFlags {
  readonly insecure?: boolean;
}

const enableAdvice = 'Enabling needs an admin token. Create one with: flotilla token create admin --role admin';

export function runRoleGet(name: string, flags: ClientFlags): Promise<void> {
  return withStore(flags, async ({ auth }) => {
    const role = await auth.getRole(name);
    return role === undefined ? notFound('role', name) : printRole(role, flags);
  });
}

export function printRole(role: Role, flags: ClientFlags): Promise<boolean> {
  return printLines(flags, withJsonGrants(role), roleLines([role]));
}

export function runRoleList(flags: ClientFlags): Promise<void> {
  return withStore(flags, async ({ auth }) => {
    const roles = await auth.listRoles();
    return printLines(flags, roles.map(withJsonGrants), roleLines(roles));
  });
}

export function runRoleDelete(name: string, flags: ClientFlags): Promise<void> {
  return withStore(flags, async ({ auth }) => {
    const { deleted } = await auth.deleteRole(name);
    return deleted ? printLines(flags, { name, deleted }, ['deleted']) : notFound('role', name);
  });
}

/** Only the token goes to stdout, so that it can be redirected to a token file. */
export function runTokenCreate(name: string, flags: TokenFlags): Promise<void> {
  return withStore(flags, async ({ auth }) => {
    const roles = flags.role.flatMap((names) => names.split(','));
    const created = await auth.createToken({ name, roles, ttl: flags.ttl });
    if (flags.json === true) return print(line(created));
    const expiry = created.expiresAt === undefined ? '' : `, which expires ${created.expiresAt.toISOString()}`;
    printNotice(`created token ${created.id}${expiry}. Store it now: it cannot be shown again.`);
    return print(`${created.token}\n`);
  });
}

/** Like `runTokenCreate`, prints only the secret to stdout. */
export function runTokenRotate(id: string, flags: RotateFlags): Promise<void> {
  return withStore(flags, async ({ auth }) => {
    const rotated = await auth.rotateToken(await resolveToken(auth, id), { ttl: flags.ttl, overlap: flags.overlap });
    if (flags.json === true) return print(line(rotated));
    const { expiresAt, rotatedAt, overlapEndsAt = new Date() } = rotated;
    const expiry = expiresAt === undefined ? '' : `, which now expires ${expiresAt.toISOString()}`;
    const overlap =
      Number(overlapEndsAt) > Number(rotatedAt) ? `works until ${overlapEndsAt.toISOString()}` : 'no longer works';
    printNotice(
      `rotated token ${rotated.id}${expiry}. The old secret ${overlap}. Store the new one now: it cannot be shown again.`,
    );
    return print(`${rotated.token}\n`);
  });
}

export function runTokenLimit(id: string, flags: LimitFlags): Promise<void> {
  return withStore(flags, async ({ auth }) => {
    const token = await auth.limitToken(await resolveToken(auth, id), flags.rate === 'none' ? null : flags.rate);
    if (token.rate !== undefined && !token.enforced) {
      printNotice('warning: the rate has no effect until the cluster requires tokens; see "flotilla auth status"');
    } else if (token.rate !== undefined && token.rate !== flags.rate) {
      printNotice(`one of its roles limits the token to ${token.rate} operations/s; see "flotilla role ls"`);
    }
    return printLines(flags, token, tokenLines([token]));
  });
}

export function runTokenGet(id: string, flags: ClientFlags): Promise<void> {
  return withStore(flags, async ({ auth }) => {
    const token = await auth.getToken(await resolveToken(auth, id));
    return token === undefined ? notFound('token', id) : printLines(flags, token, tokenLines([token]));
  });
}

export function runTokenList(flags: ClientFlags): Promise<void> {
  return withStore(flags, async ({ auth }) => {
    const tokens = await auth.listTokens();
    return printLines(flags, tokens, tokenLines(tokens));
  });
}

export function runTokenRevoke(id: string, flags: RevokeFlags): Promise<void> {
  return withStore(flags, async ({ auth }) => {
    const result = await auth.revokeToken(await resolveToken(auth, id), { force: flags.force === true });
    if (!result.deleted) return notFound('token', result.id);
    printNotice(
      `its leases and locks last until they expire; to end them now, run "flotilla lease revoke --owner ${result.id}"`,
    );
    return printLines(flags, result, ['revoked']);
  });
}

export function runAuthStatus(flags: ClientFlags): Promise<void> {
  return withStore(flags, async ({ auth }) => {
    const status = await auth.status();
    return printLines(flags, status, statusLines(status));
  });
}

export function runAuthEnable(flags: EnableFlags): Promise<void> {
  return withStore(flags, async ({ auth }) => {
    const status = await auth.enable({ insecure: flags.insecure === true }).catch((error: unknown) => {
      if (error instanceof FlotillaError && error.code === 'unauthenticated') printNotice(enableAdvice);
      throw error;
    });
    return printLines(flags, status, statusLines(status));
  });
}

export function runWhoami(flags: ClientFlags): Promise<void> {
  return withStore(flags, async ({ auth }) => {
    const self = await auth.whoami();
    const rows = [
      ['name', self.name],
      ['id', self.id ?? '-'],
      ['roles', self.roles.join(', ') || '-'],
      ['read', prefixes(self.read, 'all keys').join(', ') || '-'],
      ['write', prefixes(self.write, 'all keys').join(', ') || '-'],
      ['expires', self.expiresAt?.toISOString() ?? 'never'],
    ];
    const note = self.required ? [] : ['This node does not require tokens.'];
    return printLines(flags, withJsonGrants(self), [...table(rows), ...note]);
  });
}

function notFound(kind: 'role' | 'token', name: string): void {
  const what = kind === 'role' ? 'role named' : 'token with the id or name';
  printNotice(`there is no ${what} ${JSON.stringify(name)}; see "flotilla ${kind} ls"`);
  process.exitCode = exitCodes.notFound;
}

function roleLines(roles: readonly Role[]): string[] {
  const rows = roles.map(({ name, read, write, rate, builtIn }) => [
    name,
    prefixes(read, 'all').join(','),
    prefixes(write, 'all').join(','),
    builtIn ? 'built in' : rate === undefined ? '' : `${rate} operations/s`,
  ]);
  return table([['ROLE', 'READ', 'WRITE', 'NOTE'], ...rows]);
}

function tokenLines(tokens: readonly TokenInfo[]): string[] {
  const rows = tokens.map(({ id, name, roles, createdAt, expiresAt, rate }) => [
    id,
    name,
    roles.join(','),
    createdAt.toISOString(),
    expiresAt?.toISOString() ?? 'never',
    String(rate ?? '-'),
  ]);
  return table([['ID', 'NAME', 'ROLES', 'CREATED', 'EXPIRES', 'RATE'], ...rows]);
}

function statusLines({ state, nodes, blockers, warnings }: AuthStatus): string[] {
  const rows = nodes.map(({ nodeId, required }) => [
    nodeId,
    required === null ? 'unreachable' : required ? 'required' : 'not required',
  ]);
  return [
    `authentication is ${state === 'enabling' ? 'being enabled' : state}`,
    ...table([['NODE', 'TOKENS'], ...rows]),
    ...blockers.map((blocker) => `blocked: ${escapeField(blocker)}`),
    ...warnings.map((warning) => `warning: ${escapeField(warning)}`),
  ];
}

/** Quoted, so that spaces show and no prefix can be mistaken for `all`, which stands for the empty one. */
function prefixes(keys: readonly Key[], all: string): string[] {
  const shown = (key: Key): string => (typeof key === 'string' ? JSON.stringify(key) : `"${escapeField(key)}"`);
  return keys.map((key) => (key.length === 0 ? all : shown(key)));
}

function withJsonGrants(holder: Grants): object {
  return { ...holder, ...grantsInJson(holder) };
}
