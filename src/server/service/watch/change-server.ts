/** Serves the changes of the local replicas to other nodes. */
import type { LocalReplicas } from '../../../cluster/routing/local-replicas.ts';
import { KeyRanges } from '../../../core/kv/key-ranges.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import type { Transport } from '../../../core/ports/transport.ts';
import { tryCall } from '../../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';
import { bytesOfChange } from './buffers.ts';
import { changesRpc, type ChangesRequest, type ChangesResponse } from './changes-messages.ts';
import { within } from './local-changes.ts';
import { OpenPolls, type OpenPollsPorts } from './open-polls.ts';
import { pollRpc, resultsRpc, takeBatch, type Poll, type PollResult } from './poll-messages.ts';

export interface ChangeServerPorts extends OpenPollsPorts {
  readonly nodeId: NodeId;
  readonly replicas: Pick<LocalReplicas, 'leader'>;
  readonly transport: Pick<Transport, 'request' | 'connected'>;
}

/** One start of a node that polls. */
interface Poller {
  readonly nodeId: NodeId;
  readonly nonce: string;
  readonly polls: OpenPolls;
  readonly unsent: PollResult[];
}

const resultOverheadBytes = 128;

export class ChangeServer {
  readonly #ports: ChangeServerPorts;
  readonly #pollers = new Map<NodeId, Poller>();

  constructor(ports: ChangeServerPorts) {
    this.#ports = ports;
  }

  register(server: RpcRegistry): void {
    server.register(changesRpc, (request) => this.#read(request));
    server.register(pollRpc, ({ nonce, polls }, from) =>
      this.#ports.transport.connected(from) ? this.#open(this.#poller(from, nonce), polls) : null,
    );
  }

  #poller(nodeId: NodeId, nonce: string): Poller {
    const known = this.#pollers.get(nodeId);
    if (known?.nonce === nonce) return known;
    const poller = { nodeId, nonce, polls: new OpenPolls(this.#ports), unsent: [] };
    this.#pollers.set(nodeId, poller);
    return poller;
  }

  /** Returns the results that are ready, as far as they fit one message. */
  #open(poller: Poller, polls: readonly Poll[]): readonly PollResult[] {
    for (const poll of polls) poller.polls.open(poll, (found) => this.#enqueue(poller, poll, found));
    return takeBatch(poller.unsent, bytesOfResult);
  }

  #enqueue(poller: Poller, { id, partition }: Poll, found: ChangesResponse): void {
    const { nodeId, replicas } = this.#ports;
    const leader = replicas.leader(partition);
    if (poller.unsent.length === 0) queueMicrotask(() => this.#send(poller));
    poller.unsent.push({ id, found, leader: leader?.nodeId === nodeId ? undefined : leader });
  }

  /** If a result is lost, the poller asks again for its next bookmark. */
  #send({ nodeId, nonce, unsent }: Poller): void {
    const { transport, limits } = this.#ports;
    while (unsent.length > 0) {
      void tryCall(transport, nodeId, resultsRpc, { nonce, results: takeBatch(unsent, bytesOfResult) }, limits.pollMs);
    }
  }

  async #read(request: ChangesRequest): Promise<ChangesResponse> {
    const { local, limits } = this.#ports;
    const { partition, after, waitMs, ranges = KeyRanges.all } = request;
    const bytesMax = Math.min(request.bytesMax, limits.pageBytesMax);
    const read = (): ChangesResponse => within(ranges, local.changes(partition, after, bytesMax));
    const found = read();
    if (waitMs === 0 || found.type !== 'changes' || found.through.index > after.index) return found;
    await this.#waitForEntry(request);
    return read();
  }

  /** For a node that cannot use `watch.poll`. It learns its position only from the response, so any entry will do. */
  async #waitForEntry({ partition, after, waitMs }: ChangesRequest): Promise<void> {
    const { local, clock, limits } = this.#ports;
    const subscription = local.subscribe(partition, KeyRanges.all, after.index);
    if (subscription === undefined) return;
    const cancel = clock.after(Math.min(waitMs, limits.pollMs), () => subscription.close());
    await new Promise<void>((resolve) => subscription.wait(after.index + 1, resolve));
    cancel();
    subscription.close();
  }
}

function bytesOfResult({ found }: PollResult): number {
  const changes = found.type === 'changes' ? found.entries.flatMap((entry) => entry.changes) : [];
  return changes.reduce((bytes, change) => bytes + bytesOfChange(change), resultOverheadBytes);
}
