/** The node has stopped serving, because its cluster duplicates an older one (`server/node/lifecycle/duplicates.ts`). */
export class DuplicateCluster extends Error {
  override readonly name = 'DuplicateCluster';
}

/** How the reason of such a node on `/readyz` begins. `flotilla doctor` recognizes it. */
export const duplicateReason = 'not serving: this node started without its data and created a second cluster';
