/** A stand-in for scp, for `PageShell.define`. The home directory on a host is `machines/HOST`. */
export const scp = `
  for target; do :; done
  directory="machines/\${target%%:*}/\${target#*:}"
  mkdir -p "$directory"
  while [ $# -gt 1 ]; do
    case $1 in -*) ;; *) cp -rp "$1" "$directory" || exit ;; esac
    shift
  done`;
