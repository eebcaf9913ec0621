/** The node has stopped serving, because its cluster duplicates an older one (`server/node/lifecycle/duplicates.ts`). */
export class DuplicateCluster extends Error {
  override readonly name = 'DuplicateCluster';
}
