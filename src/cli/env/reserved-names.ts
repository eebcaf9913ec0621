/**
 * The variables that a key may set only with `--allow`. Without this, the right to write a prefix would be the right to
 * run code wherever that prefix is loaded. Any program may run what one of its variables names, so the list covers
 * only shells, loaders, and widespread runtimes and tools.
 */

/** Words are regular expressions, in which `*` stands for any rest of a name. */
function names(...lines: readonly string[]): RegExp {
  return new RegExp(`^(?:${lines.join(' ').replaceAll('*', '.*').replaceAll(' ', '|')})$`);
}

const choosingCode = names(
  // Where programs, libraries and start-up files are found.
  'PATH PATHEXT COMSPEC SYSTEMROOT WINDIR PSMODULEPATH SHELL HOME USERPROFILE (LOCAL)?APPDATA XDG_*_(HOME|DIRS)',
  'LD_(PRELOAD|AUDIT|LIBRARY_PATH|ORIGIN_PATH|DEBUG|PROFILE|DYNAMIC_WEAK)* DYLD_* LIBPATH GCONV_PATH GLIBC_TUNABLES',
  'LOCPATH NLSPATH OPENSSL_(CONF|ENGINES|MODULES)* KRB5_CONFIG KUBECONFIG AWS_(CONFIG|SHARED_CREDENTIALS)_FILE',
  // What shells read, expand or run. ENV is an everyday setting, and a shell reads it only when it starts interactively.
  // A prompt, in contrast, takes effect in the very shell that evaluates the variables.
  'BASH_* BASHOPTS SHELLOPTS ZDOTDIR [CF]PATH CDPATH MODULE_PATH INPUTRC MAILPATH HISTFILE (READ)?NULLCMD',
  'R?PS[0-4] [RS]?PROMPT[2-4]? PROMPT_COMMAND',
  // Runtimes.
  'NODE_(OPTIONS|PATH|REPL_EXTERNAL_MODULE|COMPILE_CACHE) NPM_CONFIG_* YARN_* BUN_OPTIONS',
  'PYTHON(PATH|HOME|STARTUP|USERBASE|WARNINGS|BREAKPOINT|INSPECT|PYCACHEPREFIX|PLATLIBDIR|EXECUTABLE)',
  'PIP_(CONFIG_FILE|(EXTRA_)?INDEX_URL|FIND_LINKS)',
  'PERL5(OPT|LIB|DB) PERLLIB RUBY(OPT|LIB) GEM_(HOME|PATH) BUNDLE_GEMFILE LUA_(INIT|C?PATH)* PHPRC PHP_INI_SCAN_DIR',
  'CLASSPATH JAVA_HOME _?JAVA_OPTIONS JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS (JAVA|JVM|MAVEN|GRADLE|CATALINA)_OPTS',
  'DOTNET_(STARTUP_HOOKS|ADDITIONAL_DEPS|ROOT) COR(ECLR)?_PROFILER* ERL_[AZ]?FLAGS GO(FLAGS|ROOT|TOOLCHAIN) RUSTC*',
  // Tools that run a command from a variable.
  '(*_)?(EDITOR|PAGER|ASKPASS) MANPAGER VISUAL BROWSER FCEDIT LESS(OPEN|CLOSE) (VIM|EX)INIT PSQLRC',
  'GIT_(SSH|SSH_COMMAND|PROXY_COMMAND|EXTERNAL_DIFF|EXEC_PATH|TEMPLATE_DIR|DIR|CONFIG*) RSYNC_(RSH|CONNECT_PROG)',
  'TAR_OPTIONS MAKEFLAGS MAKEFILES CC CXX',
);

/** A shell computes these, refuses to set them, or takes their values for arithmetic, which can run a command. */
const ownedByShells = names(
  '_ IFS PWD OLDPWD E?[UG]ID PPID BASHPID SHLVL S?RANDOM SECONDS EPOCH(SECONDS|REALTIME) LINENO HISTCMD OPTIND',
  'MAILCHECK TMOUT GROUPS DIRSTACK FUNCNAME FUNCNEST PIPESTATUS GLOBIGNORE EXECIGNORE POSIXLY_CORRECT',
  'COLUMNS LINES HISTSIZE HISTFILESIZE SAVEHIST HISTCHARS KEYBOARD_HACK KEYTIMEOUT LISTMAX LOGCHECK ERRNO ARGC',
  'USERNAME WATCH TTYIDLE TRY_BLOCK_* ZSH_* ZLE_* FISH_VERSION',
);

/** Completes "would set NAME, …". Undefined if any key may set the variable. */
export function reasonForReserving(name: string): string | undefined {
  if (choosingCode.test(name)) return 'which can make a program run other code';
  if (ownedByShells.test(name)) return 'which has a special meaning to shells';
  return name.startsWith('FLOTILLA_') ? 'which configures Flotilla itself' : undefined;
}
