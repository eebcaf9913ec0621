/** A node runs beside nodes of the last release, and of no earlier one. */
const oldestPeer = { major: 0, minor: 9 } as const;
export const oldestPeerVersion = `${oldestPeer.major}.${oldestPeer.minor}`;

/** `version` is that of the package, as a node reports it. */
export function isTooOld(version: string): boolean {
  const [major = 0, minor = 0] = version.split('.', 2).map(Number);
  return major === oldestPeer.major ? minor < oldestPeer.minor : major < oldestPeer.major;
}

/** Both nodes log this refusal, so it must make sense on either. */
export function tooOldVersion(nodeId: string): string {
  return (
    `${nodeId} runs a version before ${oldestPeerVersion}, which cannot run beside the new one: upgrade every node to ` +
    `${oldestPeerVersion} first, or stop all nodes and start them on the new version`
  );
}

export function tooOldToJoin(nodeId: string): string {
  return `${nodeId} runs a version before ${oldestPeerVersion}: upgrade it, and let it join again`;
}
