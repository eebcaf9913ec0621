/** The commands for roles, tokens and authentication. */
import { InvalidArgumentError, Option, type Command } from 'commander';
import type { EnableFlags, LimitFlags, RevokeFlags, RotateFlags, TokenFlags } from './run.ts';
import type { RoleFlags } from './role-put.ts';
import { clientCommand, literalOption } from '../keys/commands.ts';
import type { ClientFlags } from '../session/session.ts';

const load = (): Promise<typeof import('./run.ts')> => import('./run.ts');
const tokenHelp = 'the id or the name, as shown by "flotilla token ls"';
const ratePattern = /^[1-9]\d{0,8}$/;

export function addAuthCommands(program: Command): void {
  addRoleCommands(program.command('role').description('manage roles, which grant access to key prefixes'));
  addTokenCommands(program.command('token').description('create, list, limit, rotate and revoke tokens'));
  addStateCommands(program.command('auth').description('inspect and enable authentication'));
}

function addRoleCommands(role: Command): void {
  clientCommand(role, 'put')
    .alias('set')
    .description('create a role, or replace its grants and its rate')
    .argument('<name>')
    .addOption(grantOption('read', 'allow reading keys with this prefix'))
    .addOption(grantOption('write', 'allow writing keys with this prefix'))
    .addOption(new Option('--read-all', 'allow reading all keys').conflicts('read'))
    .addOption(new Option('--write-all', 'allow writing all keys').conflicts('write'))
    .addOption(literalOption())
    .option(
      '--rate <number>',
      'limit each token to this many operations per second on each node, or "none"',
      parseLimit,
    )
    .option('--replace', 'drop the read grants, write grants or rate of an existing role if they are omitted')
    .action(async (name: string, flags: RoleFlags) => (await import('./role-put.ts')).runRolePut(name, flags));
  clientCommand(role, 'get')
    .description('show the grants of a role')
    .argument('<name>')
    .action(async (name: string, flags: ClientFlags) => (await load()).runRoleGet(name, flags));
  clientCommand(role, 'ls')
    .alias('list')
    .description('list the roles')
    .action(async (flags: ClientFlags) => (await load()).runRoleList(flags));
  clientCommand(role, 'del')
    .aliases(['delete', 'rm'])
    .description('delete a role')
    .argument('<name>')
    .action(async (name: string, flags: ClientFlags) => (await load()).runRoleDelete(name, flags));
}

function addTokenCommands(token: Command): void {
  clientCommand(token, 'create')
    .description('create a token and print it; it cannot be shown again')
    .argument('<name>', 'describes the holder in listings and the audit log')
    .addOption(repeatable('--role <name>', 'admin, monitor, join, backup or a role of your own').makeOptionMandatory())
    .option('--ttl <time>', 'time to live: 1h30m, 30d, or seconds (default: no expiry)')
    .action(async (name: string, flags: TokenFlags) => (await load()).runTokenCreate(name, flags));
  clientCommand(token, 'get')
    .description('show the name, roles, expiry and rate of a token')
    .argument('<id>', tokenHelp)
    .action(async (id: string, flags: ClientFlags) => (await load()).runTokenGet(id, flags));
  clientCommand(token, 'ls')
    .alias('list')
    .description('list the tokens, without their secrets')
    .action(async (flags: ClientFlags) => (await load()).runTokenList(flags));
  clientCommand(token, 'limit')
    .description('limit the rate of one token, without changing its grants')
    .argument('<id>', tokenHelp)
    .requiredOption('--rate <number>', 'operations per second on each node, or "none" to lift the limit', parseLimit)
    .action(async (id: string, flags: LimitFlags) => (await load()).runTokenLimit(id, flags));
  clientCommand(token, 'rotate')
    .description('print a new secret for a token, which keeps its id and leases')
    .argument('<id>', tokenHelp)
    .option('--overlap <time>', 'how much longer the earlier secrets work, or 0 (default: 1h)')
    .option('--ttl <time>', "the new secret's time to live (default: as for the last one)")
    .action(async (id: string, flags: RotateFlags) => (await load()).runTokenRotate(id, flags));
  clientCommand(token, 'revoke')
    .aliases(['del', 'delete', 'rm'])
    .description('revoke a token')
    .argument('<id>', tokenHelp)
    .option('--force', 'revoke it even if it is the last admin token')
    .action(async (id: string, flags: RevokeFlags) => (await load()).runTokenRevoke(id, flags));
}

function addStateCommands(auth: Command): void {
  clientCommand(auth, 'status')
    .description('show which nodes require tokens, and what blocks enabling')
    .action(async (flags: ClientFlags) => (await load()).runAuthStatus(flags));
  clientCommand(auth, 'enable')
    .description('require tokens on every node; this cannot be undone')
    .option('--insecure', 'enable it although a node accepts plaintext')
    .action(async (flags: EnableFlags) => (await load()).runAuthEnable(flags));
  clientCommand(auth, 'whoami')
    .description('show the name, roles and grants of the token in use')
    .action(async (flags: ClientFlags) => (await load()).runWhoami(flags));
}

function repeatable(flags: string, description: string): Option {
  const append = (text: string, previous: readonly string[] = []): readonly string[] => [...previous, text];
  return new Option(flags, `${description}; repeatable`).argParser(append);
}

/** The empty prefix covers all keys, which an unset variable must not grant. */
function grantOption(access: 'read' | 'write', description: string): Option {
  return repeatable(`--${access} <prefix>`, description).argParser((text, previous: readonly string[] | undefined) => {
    if (text === '') throw new InvalidArgumentError(`The prefix is empty. To allow all keys, pass --${access}-all.`);
    return [...(previous ?? []), text];
  });
}

function parseLimit(text: string): LimitFlags['rate'] {
  if (text === 'none') return text;
  if (ratePattern.test(text)) return Number(text);
  throw new InvalidArgumentError(
    'Expected a whole number of operations per second from 1, or "none" to lift the limit.',
  );
}
