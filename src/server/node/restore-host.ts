/** Routes the calls of a restore to the partition leaders, and serves them where this node is the leader. */
import * as v from 'valibot';
import { generationMax } from '../../api/limits.ts';
import { asBuffer, successor } from '../../base/bytes.ts';
import type { PartitionDescriptor } from '../../cluster/map/descriptors.ts';
import type { LiveMap } from '../../cluster/map/live-map.ts';
import { metadataPartition } from '../../cluster/map/records.ts';
import type { MetadataState } from '../../cluster/metadata/state.ts';
import { MetadataWriter, type RecordChange } from '../../cluster/metadata/writer.ts';
import { decodeLineage, encodeLineage, lineageOf } from '../../cluster/replica/lineage.ts';
import {
  isUnanswered,
  LeaderCalls,
  type LeaderCallArgs,
  type LeaderCallsPorts,
  type LeaderCall,
} from '../../cluster/routing/leader-calls.ts';
import { CommandFormatError, decodeCommand, encodeCommand } from '../../core/kv/command.ts';
import type { RestoreCommand } from '../../core/kv/commands/restore.ts';
import { decodeResult, encodeResult } from '../../core/kv/result-codec.ts';
import type { RestoreResult } from '../../core/kv/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';
import type { Replica } from '../../cluster/replica/replica.ts';
import * as field from '../../network/rpc/fields.ts';
import type { Infer } from '../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import type { Fields } from '../../base/shapes.ts';
import {
  blocked,
  type AttemptCall,
  type RestoreBlocked,
  type RestoreCallDone,
  type RestoreKeyPage,
  type RestoreBackend,
} from '../service/restore/backend.ts';
import type { HostedReplicas } from '../../cluster/host/hosted-replicas.ts';

export interface RestoreHostPorts extends LeaderCallsPorts {
  readonly map: LiveMap;
  readonly replicas: HostedReplicas;
  readonly metadata: Pick<MetadataState, 'loaded' | 'partitions'>;
  readonly storage: Pick<Storage, 'values'>;
  readonly isStopped: () => boolean;
  /** Receives a corrupt record. */
  readonly onCorruption: (error: unknown) => void;
}

const blockedSchema = v.object({ type: v.literal('blocked'), detail: v.string(), final: field.flag });
const doneOrBlockedSchema = v.variant('type', [v.object({ type: v.literal('done') }), blockedSchema]);
const keyPageSchema = v.object({ type: v.literal('keys'), keys: v.array(field.bytes), more: field.flag });
const generationSchema = v.pipe(field.count, v.maxValue(generationMax));

const appliedSchema = v.object({
  type: v.literal('applied'),
  result: v.pipe(
    field.bytes,
    v.check((result) => isRestore(result, decodeResult)),
  ),
  /** It is checked here, but stays encoded, because a local leader's response passes no decoder. */
  lineage: field.lenient(v.pipe(field.decodedBy(decodeLineage), v.transform(encodeLineage))),
});
type AppliedRestoreStep = Infer<typeof appliedSchema>;

const stepSchema = v.object({
  // Safety: a command that cannot be decoded would stop every replica.
  body: v.pipe(
    field.bytes,
    v.check((body) => isRestore(body, (bytes) => decodeCommand(bytes).command)),
  ),
});
type RestoreStepRequest = Infer<typeof stepSchema>;

const leftoversSchema = v.object({ attempt: field.count, from: field.bytes });
type RestoreLeftoversRequest = Infer<typeof leftoversSchema>;

const raiseSchema = v.object({ attempt: field.count, generation: generationSchema });
type RaiseRequest = Infer<typeof raiseSchema>;

const recordSchema = v.object({ generation: generationSchema });
type RecordRequest = Infer<typeof recordSchema>;

const done: RestoreCallDone = { type: 'done' };
const leftoversPage = { limit: 1000, bytesMax: 32 * 1024 };
const mapRecordsPerEntry = 64;

export class RestoreHost implements RestoreBackend {
  readonly #ports: RestoreHostPorts;
  readonly #leaderCalls: LeaderCalls;

  readonly #step: LeaderCall<RestoreStepRequest, AppliedRestoreStep | RestoreBlocked> = {
    kind: 'restore.step',
    payload: stepSchema,
    result: v.variant('type', [appliedSchema, blockedSchema]),
    handle: (partition, { body }, deadlineAt) => this.#propose(partition, body, deadlineAt),
  };

  readonly #leftovers: LeaderCall<RestoreLeftoversRequest, RestoreKeyPage | RestoreBlocked> = {
    kind: 'restore.leftovers',
    payload: leftoversSchema,
    result: v.variant('type', [keyPageSchema, blockedSchema]),
    handle: (partition, request) => this.#asLeader(partition, (replica) => this.#listKeys(replica, request)),
  };

  readonly #raise: LeaderCall<RaiseRequest, RestoreCallDone | RestoreBlocked> = {
    kind: 'restore.raise',
    payload: raiseSchema,
    result: doneOrBlockedSchema,
    handle: (partition, request) => this.#asLeader(partition, (replica) => raiseGeneration(replica, request)),
  };

  readonly #record: LeaderCall<RecordRequest, RestoreCallDone | RestoreBlocked> = {
    kind: 'restore.record',
    payload: recordSchema,
    result: doneOrBlockedSchema,
    handle: (_partition, { generation }, deadlineAt) =>
      this.#asLeader(metadataPartition, () => this.#writeMap(generation, deadlineAt)),
  };

  constructor(ports: RestoreHostPorts) {
    this.#ports = ports;
    this.#leaderCalls = new LeaderCalls(ports);
  }

  register(server: RpcRegistry): void {
    this.#leaderCalls.register(server, this.#step);
    this.#leaderCalls.register(server, this.#leftovers);
    this.#leaderCalls.register(server, this.#raise);
    this.#leaderCalls.register(server, this.#record);
  }

  async step(
    partition: PartitionId,
    command: RestoreCommand,
    deadlineAt: number,
  ): Promise<RestoreResult | RestoreBlocked> {
    const response = await this.#call(this.#step, { partition, payload: { body: encodeCommand(command) }, deadlineAt });
    if (response.type === 'blocked') return response;
    // Safety: the restore must close every partition, so the map must have all that were split from this one.
    const { map } = this.#ports;
    const children = decodeLineage(response.lineage)?.children ?? [];
    map.learnSplits(children);
    if ((map.partition(partition)?.splits ?? 0) < children.length)
      return blocked('this node does not know its split yet');
    return decodeResult(asBuffer(response.result)) as RestoreResult;
  }

  leftovers(from: Uint8Array, { attempt, ...call }: AttemptCall): Promise<RestoreKeyPage | RestoreBlocked> {
    return this.#call(this.#leftovers, { ...call, payload: { attempt, from } });
  }

  raiseGeneration(generation: number, { attempt, ...call }: AttemptCall): Promise<RestoreCallDone | RestoreBlocked> {
    return this.#call(this.#raise, { ...call, payload: { attempt, generation } });
  }

  recordGeneration(generation: number, deadlineAt: number): Promise<RestoreCallDone | RestoreBlocked> {
    return this.#call(this.#record, { partition: metadataPartition, payload: { generation }, deadlineAt });
  }

  async #call<Payload extends Fields, Reply extends Fields>(
    call: LeaderCall<Payload, Reply>,
    args: LeaderCallArgs<Payload>,
  ): Promise<Reply | RestoreBlocked> {
    if (this.#ports.isStopped()) return blocked('the node that runs the restore is shutting down', true);
    const response = await this.#leaderCalls.ask(call, args);
    return isUnanswered(response) ? blocked('no leader responds') : response;
  }

  async #propose(
    partition: PartitionId,
    body: Uint8Array,
    deadlineAt: number,
  ): Promise<AppliedRestoreStep | RestoreBlocked | undefined> {
    // The log stamps and keeps the body, and the request may be retried.
    const request = { type: 'write', partition, body: Buffer.from(body) } as const;
    const outcome = await this.#ports.replicas.execute(partition, request, deadlineAt);
    const range = this.#ports.replicas.replica(partition)?.range();
    if (outcome.type === 'done') {
      if (range === undefined) return undefined;
      const { lineage } = lineageOf(range);
      const result = encodeResult(outcome.result);
      return { type: 'applied', result, ...(lineage && { lineage: encodeLineage(lineage) }) };
    }
    return 'detail' in outcome ? blocked(outcome.detail, outcome.type === 'disk_full') : undefined;
  }

  /** Undefined makes the caller look for another leader. */
  async #asLeader<Reply>(
    partition: PartitionId,
    serve: (replica: Replica) => Reply | Promise<Reply>,
  ): Promise<Reply | undefined> {
    const replica = this.#ports.replicas.replica(partition);
    if (replica?.leads !== true) return undefined;
    try {
      return await serve(replica);
    } catch (error) {
      if (error instanceof Error && error.name === 'StorageCorruption') this.#ports.onCorruption(error);
      else if (!this.#ports.isStopped() && replica === this.#ports.replicas.replica(partition)) throw error;
      return undefined;
    }
  }

  /** No quorum is needed: once the attempt's `close` is applied, no key is added until it loads. */
  async #listKeys(
    replica: Replica,
    { attempt, from }: RestoreLeftoversRequest,
  ): Promise<RestoreKeyPage | RestoreBlocked> {
    if (replica.restoreRecord().attempt < attempt) return blocked('its leader lags behind');
    const range = {
      from,
      to: undefined,
      reverse: false,
      keysOnly: true,
      expiredBy: 0,
      expiredMax: 1,
      ...leftoversPage,
    };
    const { values, moreAfter } = await this.#ports.storage.values(replica.partition, range);
    // A page can end among keys that were just deleted, but the caller continues after a key that it was given.
    if (values.length === 0 && moreAfter !== undefined)
      return this.#listKeys(replica, { attempt, from: successor(moreAfter) });
    return { type: 'keys', keys: values.map(({ key }) => key), more: moreAfter !== undefined };
  }

  /** Each write compares the revisions that it read, so it cannot undo a replica move. */
  async #writeMap(generation: number, deadlineAt: number): Promise<RestoreCallDone | RestoreBlocked> {
    const { map, metadata, replicas } = this.#ports;
    if (!metadata.loaded) return blocked('its leader is still starting');
    const changes = map.partitions.flatMap(({ id }) => {
      const { epoch, generation: incarnation, replicas, preferredLeader } = map.created(id) as PartitionDescriptor;
      const stored = metadata.partitions.get(id);
      const known = stored?.record ?? { id, epoch, incarnation, replicas, preferredLeader };
      const record = { type: 'partition', record: { ...known, incarnation: generation } } as const;
      const change: RecordChange = { type: 'put', record, revision: stored?.revision ?? 0 };
      return known.incarnation < generation ? [change] : [];
    });
    const writer = new MetadataWriter(replicas);
    for (let at = 0; at < changes.length; at += mapRecordsPerEntry) {
      const written = await writer.write(changes.slice(at, at + mapRecordsPerEntry), deadlineAt);
      if (written === 'lost') return blocked('the partition map could not be updated');
    }
    return done;
  }
}

/**
 * Raises the generation as a forced recovery does: with a configuration entry. The configuration is the generation's
 * only source, so stamps, watch positions, snapshots, new replicas and `flotilla recover` all follow.
 *
 * Safety:
 * - A leader stamps commands with the generation of the last configuration in its log. Such a command follows that
 *   entry, and cannot be committed without it. So generations never decrease along the committed log.
 * - Unlike in a recovery, no index is reused, and the members stay the same. Terms and replica ids need not change.
 * - A configuration is in force before it is committed, so a watch position taken then could pair the new generation
 *   with entries of the old one, or outlive a truncation. But everything before this entry is applied and leaves the
 *   partition closed, and a closed partition gives out no positions.
 */
function raiseGeneration(replica: Replica, { attempt, generation }: RaiseRequest): RestoreCallDone | RestoreBlocked {
  const record = replica.restoreRecord();
  if (record.attempt > attempt || replica.configuration().configuration.generation >= generation) return done;
  const isIdle = replica.machineState().appliedIndex === replica.status().lastIndex;
  if (!isIdle || record.attempt < attempt || record.phase !== 'closed') return blocked('its log has entries in flight');
  const result = replica.changeConfiguration({ type: 'raiseGeneration', generation });
  return result.type === 'refused' ? blocked(result.reason) : done;
}

function isRestore(bytes: Uint8Array, decode: (bytes: Buffer) => { readonly type: string }): boolean {
  try {
    return decode(asBuffer(bytes)).type === 'restore';
  } catch (error) {
    if (error instanceof CommandFormatError) return false;
    throw error;
  }
}
