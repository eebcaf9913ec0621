/** The size of Node's thread pool, on which LevelDB runs its asynchronous calls. Follows libuv's rules. */
export function poolThreads(size = process.env['UV_THREADPOOL_SIZE']): number {
  if (size === undefined) return 4;
  const threads = Number.parseInt(size, 10) || 1;
  return threads < 0 ? 1024 : Math.min(threads, 1024);
}
