let lastBytes = 0;

/** The process's resident memory. Linux reports it in a file, so without a free descriptor the last reading is used. */
export function residentBytes(): number {
  try {
    lastBytes = process.memoryUsage.rss();
  } catch {
    // A measurement is no reason to stop a node.
  }
  return lastBytes;
}
