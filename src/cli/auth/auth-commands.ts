/** The commands for roles, tokens and authentication. */
import { InvalidArgumentError, Option, type Command } from 'commander';
import type { EnableWords, RevokeWords, RoleWords, RotateWords, TokenWords } from './auth-run.ts';
import { clientCommand } from '../keys/client-commands.ts';
import type { ClientWords } from '../session/client-session.ts';

const load = (): Promise<typeof import('./auth-run.ts')> => import('./auth-run.ts');

export function addAuthCommands(program: Command): void {
  addRoleCommands(program.command('role').description('manage roles, which grant access to key prefixes'));
  addTokenCommands(program.command('token').description('create, list, rotate and revoke tokens'));
  addStateCommands(program.command('auth').description('inspect and enable authentication'));
}

function addRoleCommands(role: Command): void {
  clientCommand(role, 'put')
    .alias('set')
    .description('create a role, or replace all its grants and its rate')
    .argument('<name>')
    .addOption(repeatable('--read <prefix>', 'allow reading keys with this prefix, or "" for all keys'))
    .addOption(repeatable('--write <prefix>', 'allow writing keys with this prefix, or "" for all keys'))
    .option('--rate <number>', 'limit each token to this many operations per second on each node', parseRate)
    .action(async (name: string, words: RoleWords) => (await load()).runRolePut(name, words));
  clientCommand(role, 'get')
    .description('show the grants of a role')
    .argument('<name>')
    .action(async (name: string, words: ClientWords) => (await load()).runRoleGet(name, words));
  clientCommand(role, 'ls')
    .alias('list')
    .description('list the roles')
    .action(async (words: ClientWords) => (await load()).runRoleList(words));
  clientCommand(role, 'del')
    .aliases(['delete', 'rm'])
    .description('delete a role')
    .argument('<name>')
    .action(async (name: string, words: ClientWords) => (await load()).runRoleDelete(name, words));
}

function addTokenCommands(token: Command): void {
  clientCommand(token, 'create')
    .description('create a token and print it; it cannot be shown again')
    .argument('<name>', 'describes the holder in listings and the audit log')
    .addOption(repeatable('--role <name>', 'admin, monitor, join, backup or a role of your own').makeOptionMandatory())
    .option('--ttl <time>', 'time to live: 1h30m, 30d, or seconds (default: no expiry)')
    .action(async (name: string, words: TokenWords) => (await load()).runTokenCreate(name, words));
  clientCommand(token, 'get')
    .description('show the name, roles and expiry of a token')
    .argument('<id>')
    .action(async (id: string, words: ClientWords) => (await load()).runTokenGet(id, words));
  clientCommand(token, 'ls')
    .alias('list')
    .description('list the tokens, without their secrets')
    .action(async (words: ClientWords) => (await load()).runTokenList(words));
  clientCommand(token, 'rotate')
    .description('print a new secret for a token, which keeps its id and leases')
    .argument('<id>', 'as shown by "flotilla token ls"')
    .option('--overlap <time>', 'how much longer the earlier secrets work, or 0 (default: 1h)')
    .option('--ttl <time>', "the new secret's time to live (default: as for the last one)")
    .action(async (id: string, words: RotateWords) => (await load()).runTokenRotate(id, words));
  clientCommand(token, 'revoke')
    .aliases(['del', 'delete', 'rm'])
    .description('revoke a token')
    .argument('<id>', 'as shown by "flotilla token ls"')
    .option('--force', 'revoke it even if it is the last admin token')
    .action(async (id: string, words: RevokeWords) => (await load()).runTokenRevoke(id, words));
}

function addStateCommands(auth: Command): void {
  clientCommand(auth, 'status')
    .description('show which nodes require tokens, and what blocks enabling')
    .action(async (words: ClientWords) => (await load()).runAuthStatus(words));
  clientCommand(auth, 'enable')
    .description('require tokens on every node; this cannot be undone')
    .option('--insecure', 'enable it although a node accepts plaintext')
    .action(async (words: EnableWords) => (await load()).runAuthEnable(words));
  clientCommand(auth, 'whoami')
    .description('show the name, roles and grants of the token in use')
    .action(async (words: ClientWords) => (await load()).runWhoami(words));
}

function repeatable(flags: string, description: string): Option {
  const append = (text: string, previous: readonly string[] = []): readonly string[] => [...previous, text];
  return new Option(flags, `${description}; repeatable`).argParser(append);
}

function parseRate(text: string): number {
  if (/^[1-9]\d{0,8}$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Expected a whole number of operations per second. Omit --rate for no limit.');
}
