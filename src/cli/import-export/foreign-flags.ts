/** Refuses a flag of `flotilla import` that belongs to another kind of input, because it would be ignored. */
import { InputError } from '../../libraries/import-export/input-error.ts';

const directoryFlags = { skipHidden: '--skip-hidden', keepHidden: '--keep-hidden' };
const dumpFlags = {
  at: '--at',
  cluster: '--cluster',
  keepChanged: '--keep-changed',
  skipLeased: '--skip-leased',
  keepLeased: '--keep-leased',
  pauseTtls: '--pause-ttls',
  allowPartial: '--allow-partial',
};

const inputKinds = {
  dump: { noun: 'an export, a backup or an archive', foreign: { values: '--values', ...directoryFlags } },
  document: { noun: 'a file of settings', foreign: { ...dumpFlags, ...directoryFlags } },
  directory: { noun: 'a directory of settings', foreign: dumpFlags },
};

/** Throws an `InputError`. */
export function refuseForeignFlags(flags: object, kind: keyof typeof inputKinds): void {
  const { noun, foreign } = inputKinds[kind];
  const [, flag] = Object.entries(foreign).find(([name]) => Reflect.get(flags, name) !== undefined) ?? [];
  if (flag !== undefined) throw new InputError(`${flag} has no effect on ${noun}. Omit it.`);
}
