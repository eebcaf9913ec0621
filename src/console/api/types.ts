/** Short names for the parts of the API's responses that the console passes around. */
import type { ResponseBody } from '../../api/schemas.ts';

export type Cluster = ResponseBody<'cluster'>;
export type Member = Cluster['nodes'][number];
export type Partition = ResponseBody<'partition'>;
export type Replica = Partition['replicas'][number];
export type NodeStats = ResponseBody<'clusterStats'>['nodes'][number];
export type History = ResponseBody<'clusterHistory'>;
export type Sample = History['samples'][number];
export type PartitionLoad = History['partitions'][number];
export type ClusterEvent = ResponseBody<'clusterEvents'>['events'][number];
export type Plan = ResponseBody<'plan'>['plan'];
export type Lease = ResponseBody<'lease'>;
export type Top = ResponseBody<'clusterTop'>;
export type Sizes = ResponseBody<'clusterSizes'>;
export type Changes = ResponseBody<'clusterChanges'>;
export type KeyChange = Changes['changes'][number];
