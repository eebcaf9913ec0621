/**
 * Reports who causes the load, what takes the space, and who changed a key. The reports reveal keys, callers and old
 * values whatever the grants, so each needs the admin role.
 */
import { topLimits } from '../../../api/limits.ts';
import { idOf, type Policy } from '../../../cluster/map/policy.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import { tryCall, type Caller, type Rpc } from '../../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';
import type { KeyAccess } from '../access.ts';
import type { ServicePorts } from '../backend.ts';
import type { ChangesQuery, ChangesReport, LoggedChange } from '../changes/types.ts';
import { timeoutOf, type RequestContext } from '../context.ts';
import type { RequestMemory } from '../memory-budget.ts';
import type { Refusal } from '../refusal.ts';
import type { CallerId } from './caller.ts';
import {
  entryOf,
  readSizes,
  type SizeEntry,
  type Sizes,
  type SizesFailure,
  type SizesRequest,
} from './folder-sizes.ts';
import { callerShares, loadTables } from './load-tables.ts';
import type { CallerShare, LoadTables } from './load-tables.ts';
import { callsRpc, writersRpc } from './messages.ts';
import { nameBytesMax, RecentCalls, type Measure, type UsageQuery } from './recent-calls.ts';
import { RecentWriters, writeIdOf } from './recent-writers.ts';
import { RequestUsage, type UsageTables } from './request-usage.ts';
import { groupBy, sumOf, type Samples } from './samples.ts';

export interface DiagnosisBackend {
  readonly peers: () => readonly NodeId[];
  readonly transport: Caller;
  readonly random: () => number;
  readonly keyChanges: { read(query: ChangesQuery): Promise<ChangesReport> };
}

export interface DiagnosisPorts extends DiagnosisBackend {
  readonly kv: ServicePorts;
  readonly access: Pick<KeyAccess, 'check'>;
  readonly policy: () => Policy | undefined;
}

export interface TopRequest {
  readonly lastMs: number;
  readonly limit: number;
  readonly sort: Measure;
  readonly prefix: Buffer;
  /** The id or name of a token, an address or a client. */
  readonly caller: string | undefined;
}

interface FromPeers {
  /** The members that did not report their callers. */
  readonly missing: readonly NodeId[];
}

export interface TopReport extends LoadTables, FromPeers {
  readonly sampled: boolean;
}

export interface WrittenEntry extends SizeEntry {
  /** The bytes that were put in the last `topLimits.lastMsMax`. */
  readonly written: number;
  readonly writers: readonly CallerShare[];
}

export interface AttributedChange extends LoggedChange {
  readonly caller: CallerId | undefined;
}

export interface AttributedChanges extends ChangesReport, FromPeers {
  readonly changes: readonly AttributedChange[];
}

/** Bounds the time for which a report blocks the event loop. The members share it. */
const reportSamplesMax = 4096;
/** An upper bound for a sample or a caller in a peer's response. */
const sampleBytesMax = 1024;
/** The share of the timeout for asking the peers. The rest is for reading keys or logs. */
const peersShare = 0.25;
const peersMsMax = 3000;

export class Diagnosis {
  readonly #ports: DiagnosisPorts;
  readonly #tables: UsageTables;

  constructor(ports: DiagnosisPorts) {
    this.#ports = ports;
    this.#tables = { calls: new RecentCalls(ports.kv.clock, ports.random), writers: new RecentWriters() };
  }

  register(server: RpcRegistry): void {
    server.register(callsRpc, (query) => this.#tables.calls.select(query));
    server.register(writersRpc, (writes) => this.#tables.writers.find(writes));
  }

  /** A protocol reports each request through one of these. */
  usageOf(caller: CallerId): RequestUsage {
    return new RequestUsage(this.#tables, caller);
  }

  /** Needs no leader of a data partition. */
  async top(
    { lastMs, limit, sort, prefix, caller }: TopRequest,
    context: RequestContext,
  ): Promise<TopReport | Refusal> {
    const refused = this.#ports.access.check(context.principal, 'admin', 'cluster.read');
    if (refused !== undefined) return refused;
    const named = [...this.tokenNames()].flatMap(([id, name]) => (name === caller ? id : []));
    const callers = caller === undefined ? [] : [caller, ...named];
    // The overloaded node is the one whose calls matter, so the peers get most of the time.
    const timeoutMs = Math.ceil((1 - peersShare) * timeoutOf(this.#ports.kv, context));
    const { samples, missing } = await this.#samples(prefix, { lastMs, callers, writesOnly: false }, timeoutMs);
    return {
      ...loadTables(samples, { sort, limit, lastMs }),
      sampled: samples.some(({ scale }) => scale > 1),
      missing,
    };
  }

  async sizes(
    request: SizesRequest,
    context: RequestContext,
    memory: RequestMemory,
  ): Promise<(Sizes<WrittenEntry> & FromPeers) | SizesFailure> {
    const { access, kv } = this.#ports;
    const refused = access.check(context.principal, 'admin', 'cluster.read');
    const sizes = refused ?? (await readSizes(kv, request, this.#forReading(context), memory));
    if (sizes.type !== 'sizes') return sizes;
    if (sizes.entries.length === 0) return { ...sizes, entries: [], missing: [] };
    const writes = { lastMs: topLimits.lastMsMax, callers: [], writesOnly: true };
    const { samples, missing } = await this.#samples(request.prefix, writes, this.#peersMs(context));
    const groups = groupBy(samples, ({ name }) => entryOf(Buffer.from(name, 'latin1'), request).name.toString('hex'));
    const byEntry = new Map(groups.map((group) => [group.name, group.samples]));
    const entries = sizes.entries.map((entry) => {
      const own = byEntry.get(entry.name.toString('hex', 0, nameBytesMax)) ?? [];
      return { ...entry, written: sumOf(own, 'written'), writers: callerShares(own, 'written') };
    });
    return { ...sizes, entries, missing };
  }

  /** Only the logs say what has changed. The nodes' tables add nothing but callers. */
  async changes(
    request: Omit<ChangesQuery, 'deadlineAt' | 'account' | 'mayHold'>,
    context: RequestContext,
    memory: RequestMemory,
  ): Promise<AttributedChanges | Refusal> {
    const { access, kv, keyChanges } = this.#ports;
    const refused = access.check(context.principal, 'admin', 'cluster.read');
    if (refused !== undefined) return refused;
    const deadlineAt = kv.clock.monotonicMs() + timeoutOf(kv, this.#forReading(context));
    let refusal: Refusal | undefined;
    const mayHold = (bytes: number): boolean => {
      if (refusal === undefined && memory.maybeHold(bytes)) return true;
      refusal = memory.refusal;
      // At once, or concurrent searches would all fail for each other's memory.
      memory.finish(0);
      return false;
    };
    const report = await keyChanges.read({ ...request, deadlineAt, account: context.account, mayHold });
    if (refusal !== undefined) return refusal;
    const writes = report.changes.map(writeIdOf);
    const { responses, missing } = await this.#askPeers(writersRpc, writes, this.#peersMs(context));
    const byNode = [this.#tables.writers.find(writes), ...responses];
    const changes = report.changes.map((change, at) => {
      // An expiry has the revision of the write that met the expired key, whose caller did not cause it.
      if (change.type === 'expire') return { ...change, caller: undefined };
      const { tokenId } = change;
      const logged = tokenId === undefined ? undefined : { tokenId, address: '', client: '' };
      return { ...change, caller: byNode.find((callers) => callers[at])?.[at] ?? logged };
    });
    // The caller may have lost access, and a search takes long.
    return access.check(context.principal, 'admin', 'cluster.read') ?? { ...report, changes, missing };
  }

  /** By id, for the callers of a report. */
  tokenNames(): ReadonlyMap<string, string> {
    return new Map(this.#ports.policy()?.tokens.map((token) => [idOf(token), token.name]));
  }

  #forReading(context: RequestContext): RequestContext {
    return { ...context, timeoutMs: Math.max(1, timeoutOf(this.#ports.kv, context) - this.#peersMs(context)) };
  }

  #peersMs(context: RequestContext): number {
    return Math.min(peersMsMax, Math.ceil(peersShare * timeoutOf(this.#ports.kv, context)));
  }

  async #samples(
    prefix: Buffer,
    filter: Omit<UsageQuery, 'prefix' | 'samplesMax'>,
    timeoutMs: number,
  ): Promise<{ readonly samples: Samples; readonly missing: readonly NodeId[] }> {
    const { peers, kv } = this.#ports;
    const fitting = kv.frameBytesMax / sampleBytesMax / 2;
    const samplesMax = Math.ceil(Math.min(fitting, reportSamplesMax / (peers().length + 1)));
    const query = { ...filter, prefix: prefix.toString('latin1', 0, nameBytesMax), samplesMax };
    const own = this.#tables.calls.select(query);
    const { responses, missing } = await this.#askPeers(callsRpc, query, timeoutMs);
    return { samples: [own, ...responses].flat(), missing };
  }

  async #askPeers<Request, Response>(
    rpc: Rpc<Request, Response>,
    request: Request,
    timeoutMs: number,
  ): Promise<{ readonly responses: readonly Response[]; readonly missing: readonly NodeId[] }> {
    const { transport } = this.#ports;
    const peers = this.#ports.peers();
    const responses = await Promise.all(peers.map((peer) => tryCall(transport, peer, rpc, request, timeoutMs)));
    return {
      responses: responses.filter((response) => response !== undefined),
      missing: peers.filter((_, at) => responses[at] === undefined),
    };
  }
}
