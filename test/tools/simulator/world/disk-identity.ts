import type {
  FormationState,
  IdentityStore,
  NodeIdentity,
  PeerStart,
  StoredLevels,
} from '../../../../src/core/ports/identity.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { floorLevel } from '../../../../src/core/feature-levels.ts';

/** The content of identity.json, except the nonce, which is new at each start. */
export interface IdentityContent {
  readonly startCount: number;
  readonly formation: FormationState;
  readonly levels: StoredLevels;
  readonly authPromised: boolean;
  readonly peers: ReadonlyMap<NodeId, PeerStart>;
  /** As JSON. */
  readonly map: string | undefined;
}

export const newIdentity: IdentityContent = {
  startCount: 0,
  formation: { phase: 'unformed' },
  levels: { promised: floorLevel, active: floorLevel },
  authPromised: false,
  peers: new Map(),
  map: undefined,
};

/** A node's identity during one start. Like the real file, it is replaced atomically and survives every crash. */
export class SimIdentity implements IdentityStore {
  readonly #self: Pick<NodeIdentity, 'nodeId' | 'clusterName' | 'nonce'>;
  readonly #save: (content: IdentityContent) => void;
  #content: IdentityContent;

  /** Durably increments the start count. */
  constructor(options: {
    readonly self: Pick<NodeIdentity, 'nodeId' | 'clusterName' | 'nonce'>;
    readonly stored: IdentityContent;
    readonly save: (content: IdentityContent) => void;
  }) {
    const { self, stored, save } = options;
    this.#self = self;
    this.#save = save;
    this.#content = { ...stored, startCount: stored.startCount + 1 };
    save(this.#content);
  }

  identity(): NodeIdentity {
    const { startCount, formation } = this.#content;
    return { ...this.#self, startCount, formation };
  }

  peer(nodeId: NodeId): PeerStart | undefined {
    return this.#content.peers.get(nodeId);
  }

  saveFormation(formation: FormationState, levels = this.levels()): void {
    this.#change({ formation, levels });
  }

  levels(): StoredLevels {
    return this.#content.levels;
  }

  saveLevels(levels: StoredLevels): void {
    this.#change({ levels });
  }

  authPromised(): boolean {
    return this.#content.authPromised;
  }

  saveAuthPromised(authPromised: boolean): void {
    this.#change({ authPromised });
  }

  savePeer(nodeId: NodeId, { startCount, nonce }: PeerStart): void {
    this.#change({ peers: new Map(this.#content.peers).set(nodeId, { startCount, nonce }) });
  }

  map(): unknown {
    const { map } = this.#content;
    return map === undefined ? undefined : JSON.parse(map);
  }

  saveMap(map: object): void {
    this.#change({ map: JSON.stringify(map) });
  }

  recordJoin(formation: FormationState, startCount: number, levels: StoredLevels, authPromised: boolean): void {
    this.#change({ formation, levels, authPromised, startCount: Math.max(startCount, this.#content.startCount) });
  }

  #change(change: Partial<IdentityContent>): void {
    const { levels } = { ...this.#content, ...change };
    const floored = { promised: Math.max(levels.promised, floorLevel), active: Math.max(levels.active, floorLevel) };
    this.#content = { ...this.#content, ...change, levels: floored };
    this.#save(this.#content);
  }
}
