/** Runs `flotilla role put`. */
import { shellQuote } from '../../base/platform.ts';
import type { Key, Role } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { refusePattern, type LiteralFlags } from '../keys/pattern.ts';
import { withStore, type ClientFlags } from '../session/session.ts';
import { escapeField } from '../terminal/escape.ts';
import { printRole } from './run.ts';

export interface RoleFlags extends ClientFlags, LiteralFlags {
  readonly read?: readonly string[];
  readonly write?: readonly string[];
  readonly readAll?: boolean;
  readonly writeAll?: boolean;
  readonly rate?: number | 'none';
  readonly replace?: boolean;
}

type GivenRole = Pick<Role, 'read' | 'write'> & Pick<RoleFlags, 'rate'>;

export function runRolePut(name: string, flags: RoleFlags): Promise<void> {
  return withStore(flags, async (store) => {
    const read = flags.readAll === true ? [''] : (flags.read ?? []);
    const write = flags.writeAll === true ? [''] : (flags.write ?? []);
    const before = await store.auth.getRole(name);
    // A star in a grant that the role has was accepted when it was granted.
    const granted = [...(before?.read ?? []), ...(before?.write ?? [])];
    for (const prefix of [...read, ...write]) if (!granted.includes(prefix)) await refusePattern(store, prefix, flags);
    // The node refuses any change of a built-in role.
    if (flags.replace !== true && before?.builtIn === false) refuseOmissions(before, { ...flags, read, write });
    const rate = flags.rate === 'none' ? undefined : flags.rate;
    return printRole(await store.auth.putRole(name, { read, write, rate }), flags);
  });
}

/** Safety: an omitted part is neither dropped nor kept by default. Keeping it would leave access that was to end. */
function refuseOmissions(before: Role, given: GivenRole): void {
  const omitted = (['read', 'write'] as const).filter((access) => given[access].length === 0);
  const lost = omitted.flatMap((access) => before[access].map((prefix) => grantOption(access, prefix)));
  if (given.rate === undefined && before.rate !== undefined) lost.push(`--rate ${before.rate}`);
  if (lost.length === 0) return;
  throw invalidArgument(
    `The role ${before.name} would lose ${lost.join(' ')}. Add those options to keep them, or --replace to drop them.`,
  );
}

function grantOption(access: 'read' | 'write', prefix: Key): string {
  if (prefix.length === 0) return `--${access}-all`;
  const text = escapeField(prefix);
  // As a word of its own, a prefix such as --json would be refused as an option in place of a value.
  return `--${access}${text.startsWith('-') ? '=' : ' '}${shellQuote(text)}`;
}
