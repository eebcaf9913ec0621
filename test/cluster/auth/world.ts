/** Calls to the services of whole simulated nodes, on virtual time. */
import { expect } from 'vitest';
import { newToken, tokenHash } from '../../../src/api/tokens.ts';
import { metadataPartition } from '../../../src/cluster/map/records.ts';
import type { AuthConfig } from '../../../src/config/config.ts';
import { unconditional } from '../../../src/core/kv/types.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { principalOf } from '../../../src/server/service/access.ts';
import type { AuthCall, AuthService } from '../../../src/server/service/auth/auth-service.ts';
import type { RequestContext } from '../../../src/server/service/context.ts';
import type { KeyOutcome } from '../../../src/server/service/kv-service.ts';
import { isRefusal, type Refusal } from '../../../src/server/service/refusal.ts';
import type { Services } from '../../../src/server/service/services.ts';
import { Nodes, type NodesOptions } from '../../server/node/world.ts';

export interface OpenWatch {
  readonly keys: string[];
  /** The error code, or else the outcome's type. */
  end: string | undefined;
}

export class AuthWorld {
  readonly nodes: Nodes;
  /** The bootstrap admin token. */
  readonly admin: string;

  static async start(auth: Partial<AuthConfig>, options: NodesOptions = {}): Promise<AuthWorld> {
    const admin = newToken();
    const settings = { ...options.settings, auth: { bootstrapTokenHash: tokenHash(admin), ...auth } };
    return new AuthWorld(await Nodes.start({ replicationFactor: 3, ...options, settings }), admin);
  }

  private constructor(nodes: Nodes, admin: string) {
    this.nodes = nodes;
    this.admin = admin;
  }

  /** Changes the settings of the nodes that start from now on. */
  configure(auth: Partial<AuthConfig>): void {
    const { config } = this.nodes.world;
    Object.assign(config, { auth: { ...config.auth, ...auth } });
  }

  services(at: string): Services {
    return this.nodes.node(at).services() ?? expect.unreachable(`${at} is not up`);
  }

  get leader(): string {
    const leader = this.nodes.all.find((node) => node.replica(metadataPartition)?.status().role === 'leader');
    return leader?.nodeId ?? expect.unreachable('the metadata group has no leader');
  }

  /** The nodes that do not lead the metadata group, those with a replica of it first. */
  get followers(): string[] {
    const others = this.nodes.all.filter(({ nodeId }) => nodeId !== this.leader);
    const rank = (node: (typeof others)[number]): number => (node.replica(metadataPartition) === undefined ? 1 : 0);
    return others.toSorted((one, other) => rank(one) - rank(other)).map(({ nodeId }) => nodeId);
  }

  /** Steps of 10 ms, after each of which promises settle. */
  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 10) await this.nodes.run(Math.min(left, 10));
  }

  /** Cuts the links between these nodes and all others. */
  isolate(...names: string[]): void {
    const { network, all } = this.nodes;
    for (const inside of names as NodeId[]) {
      for (const { nodeId: outside } of all.filter(({ nodeId }) => !names.includes(nodeId))) {
        network.block(inside, outside, new Set([inside, outside]));
        network.block(outside, inside, new Set([inside, outside]));
      }
    }
  }

  begin<Result>(at: string, token: string | undefined, call: (auth: AuthService, call: AuthCall) => Promise<Result>) {
    const { auth, admin } = this.services(at);
    return this.nodes.node(at).counted(call(auth, { principal: principalOf(token), deadlineAt: admin.nowMs() + 3000 }));
  }

  async call<Result>(
    at: string,
    token: string | undefined,
    call: (auth: AuthService, call: AuthCall) => Promise<Result>,
  ) {
    return (await this.nodes.done(this.begin(at, token, call))).outcome;
  }

  /** A call as the administrator that must succeed. */
  async must<Result extends object>(call: (auth: AuthService, call: AuthCall) => Promise<Result | Refusal>) {
    const result = await this.call(this.leader, this.admin, call);
    return isRefusal(result) ? expect.unreachable(result.detail) : result;
  }

  async putRole(name: string, prefix: string): Promise<void> {
    await this.must((auth, call) => auth.putRole(name, { read: [Buffer.from(prefix)], write: [] }, call));
  }

  async createToken(role: string, ttlMs = 0): Promise<string> {
    return (await this.must((auth, call) => auth.createToken({ name: role, roles: [role], ttlMs }, call))).secret;
  }

  async revoke(token: string): Promise<void> {
    await this.must((auth, call) => auth.revokeToken({ id: principalOf(token).id, force: false }, call));
  }

  /** What the node decides now about a read of the key "k": `allowed`, or an error code. */
  decision(at: string, token: string | undefined): string {
    return this.services(at).access.authorize(principalOf(token), 'read', Buffer.from('k'))?.code ?? 'allowed';
  }

  beginPut(at: string, token: string | undefined, key: string, idempotencyKey?: string): Promise<KeyOutcome> {
    const put = {
      key: Buffer.from(key),
      value: Buffer.from('v'),
      contentType: '',
      ttlMs: 0,
      conditions: unconditional,
    };
    const context = { ...contextOf(token), idempotencyKey };
    const outcome = new Promise<KeyOutcome>((answer, fail) => {
      this.services(at).kv.write({ type: 'put', ...put }, context, { answer, fail });
    });
    return this.nodes.node(at).counted(outcome);
  }

  async put(...call: Parameters<AuthWorld['beginPut']>): Promise<KeyOutcome> {
    return (await this.nodes.done(this.beginPut(...call))).outcome;
  }

  /** Watches the prefix "k". */
  async watch(at: string, token: string | undefined, initial = false): Promise<OpenWatch> {
    const watch: OpenWatch = { keys: [], end: undefined };
    const watching = this.nodes.node(at).watch(
      {
        target: { type: 'prefix', bytes: Buffer.from('k') },
        from: undefined,
        initial,
        begin: () => ({
          event: ({ key }) => void watch.keys.push(Buffer.from(key).toString()),
          end: (end) => (watch.end = end.type === 'refused' ? end.code : end.type),
          bookmark: () => undefined,
          synced: () => undefined,
          queuedBytes: () => 0,
          drained: () => Promise.resolve(),
        }),
      },
      contextOf(token),
    );
    expect((await this.nodes.done(watching)).outcome?.type).toBe('watching');
    return watch;
  }
}

function contextOf(token: string | undefined): RequestContext {
  return { principal: principalOf(token), timeoutMs: undefined, idempotencyKey: undefined };
}
