/** `raft.tickMs` is `RAFT_TICK_MS`, and `db/read-only` is `DB_READ_ONLY`. `path` must be ASCII. */
export function upperSnakeCase(path: string): string {
  return path
    .replaceAll(/([a-z]\d*)(?=[A-Z])/g, '$1_')
    .replaceAll(/\W/g, '_')
    .toUpperCase();
}
