/** A node runs beside nodes of the last release, and of no earlier one. */
const oldestPeer = { major: 0, minor: 9 } as const;
export const oldestPeerVersion = `${oldestPeer.major}.${oldestPeer.minor}`;

/** `version` is that of the package, as a node reports it. */
export function isTooOld(version: string): boolean {
  const [major = 0, minor = 0] = version.split('.', 2).map(Number);
  return major === oldestPeer.major ? minor < oldestPeer.minor : major < oldestPeer.major;
}

const tooOldClause = ` runs a version before ${oldestPeerVersion}, which cannot run beside the new one: `;

/**
 * Both nodes log this refusal, so it must make sense on either. An upgraded node serves nothing meanwhile, so stopping
 * another before it is back on its old version can lose the quorum.
 */
export function tooOldVersion(nodeId: string): string {
  return (
    `${nodeId}${tooOldClause}restart any upgraded node on its old version, and upgrade every node to ` +
    `${oldestPeerVersion} first, or stop all nodes and start them on the new version (docs/changelog.md#versions-before-09)`
  );
}

export function isTooOldRefusal(reason: string): boolean {
  return reason.includes(tooOldClause);
}

export function tooOldToJoin(nodeId: string): string {
  return `${nodeId} runs a version before ${oldestPeerVersion}: upgrade it, and let it join again`;
}
