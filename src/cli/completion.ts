/**
 * Shell completion. The scripts only call `flotilla __complete WORD...`, which reads the command tree. So they know
 * every command, and stay correct after an upgrade.
 *
 * The last word is the one being completed, and may be empty. The response is the line `files` if the shell should
 * complete a path, and otherwise one line per candidate, with a tab before any description.
 */
import type { Argument, Command, Option } from 'commander';

/** Bash splits words at `=` and `:` too, so its script splits the line itself. Bash 3.2 lacks `compopt`. */
const bash = String.raw`_flotilla() {
  local line=@{COMP_LINE:0:COMP_POINT} reply candidate words
  read -a words <<<"$line"
  [[ $line == *[!\\][[:space:]] ]] && words+=('')
  reply=$(flotilla __complete "@{words[@]:1}" 2>/dev/null)
  COMPREPLY=()
  [[ $reply == files ]] && return
  compopt +o default 2>/dev/null
  while IFS=$'\t' read -r candidate _; do
    [[ -n $candidate ]] && COMPREPLY+=("@{candidate#*=}")
  done <<<"$reply"
  return 0
}
complete -o default -F _flotilla flotilla
`;

/** Works when it is sourced, and as a file named `_flotilla` in `fpath`. */
const zsh = String.raw`#compdef flotilla
_flotilla() {
  local reply=$(flotilla __complete "@{(@)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)
  if [[ $reply == files ]]; then
    compset -P '--*='
    _files
  elif [[ -n $reply ]]; then
    local -a candidates=("@{(@f)reply}")
    candidates=("@{(@)candidates/$'\t'/:}")
    _describe flotilla candidates
  fi
}
if [[ $funcstack[1] == _flotilla ]]; then _flotilla "$@"; else compdef _flotilla flotilla; fi
`;

const fish = String.raw`function __flotilla_ask
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -e words[1]
    set -g __flotilla_reply (flotilla __complete $words "$current" 2>/dev/null)
    test "$__flotilla_reply" != files
end
complete -c flotilla -e
complete -c flotilla -n __flotilla_ask -f -a '$__flotilla_reply'
`;

export function completionScript(shell: 'bash' | 'zsh' | 'fish'): string {
  // `@{` stands for the shell's `${`, which a template literal would evaluate.
  return { bash, zsh, fish }[shell].replaceAll('@{', '${');
}

/** Returns the lines of the response. */
export function complete(program: Command, words: readonly string[]): string[] {
  const current = words.at(-1) ?? '';
  const { command, pending, positionals, optionsEnded } = follow(program, words.slice(0, -1));
  const help = command.createHelp();
  const matching = (candidates: readonly string[]): string[] => candidates.filter((one) => one.startsWith(current));
  const valuesOf = (slot: Option | Argument | undefined, prefix = ''): string[] =>
    slot !== undefined && isPath(slot) ? ['files'] : matching(slot?.argChoices?.map((one) => prefix + one) ?? []);

  if (pending !== undefined && (pending.required || !current.startsWith('-'))) return valuesOf(pending);
  if (current.startsWith('-') && !optionsEnded) {
    const [flag, value] = current.split('=');
    if (value !== undefined) return valuesOf(optionOf(program, command, flag), `${flag ?? ''}=`);
    return matching(help.visibleOptions(command).map((one) => `${one.long ?? one.flags}\t${one.description}`));
  }
  if (command.commands.length > 0) {
    return matching(help.visibleCommands(command).map((one) => `${one.name()}\t${one.description()}`));
  }
  const slots = command.registeredArguments;
  const rest = slots.find(({ variadic }) => variadic);
  // A flag can replace an optional argument, as in "watch --key k -- COMMAND".
  const isSkipped = optionsEnded && rest !== undefined && slots[positionals]?.required === false;
  return valuesOf(isSkipped ? rest : (slots[positionals] ?? rest));
}

interface Position {
  command: Command;
  /** The option that the next word is a value of. */
  pending: Option | undefined;
  positionals: number;
  optionsEnded: boolean;
}

function follow(program: Command, words: readonly string[]): Position {
  const at: Position = { command: program, pending: undefined, positionals: 0, optionsEnded: false };
  for (const word of words) {
    const isOption = !at.optionsEnded && word.startsWith('-') && word !== '-';
    if (at.pending !== undefined && (at.pending.required || !isOption)) {
      at.pending = undefined;
    } else if (isOption) {
      const option = optionOf(program, at.command, word);
      at.optionsEnded = word === '--';
      at.pending = option?.required === true || option?.optional === true ? option : undefined;
    } else {
      const subcommand = at.command.commands.find((one) => [one.name(), ...one.aliases()].includes(word));
      if (subcommand === undefined) at.positionals += 1;
      else at.command = subcommand;
    }
  }
  return at;
}

/** The client options may precede the command. `status` has exactly those. */
function optionOf(program: Command, command: Command, flag: string | undefined): Option | undefined {
  const owner = command.commands.length === 0 ? command : program.commands.find((one) => one.name() === 'status');
  return owner?.options.find(({ long, short }) => flag === long || flag === short);
}

/** Decided by the placeholder, as in `--ca <file>`. */
function isPath(slot: Option | Argument): boolean {
  return /\b(files?|directory|history|command)(\.\.\.)?[>\]]?$/.test('flags' in slot ? slot.flags : slot.name());
}
