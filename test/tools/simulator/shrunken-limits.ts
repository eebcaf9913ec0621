/** Limits that the simulator's few clients would never reach. A seed lowers some of them, within what the settings allow. */
import type { Config } from '../../../src/config/config.ts';
import type { Random } from './random.ts';

type Section = 'raft' | 'state' | 'snapshots' | 'placement' | 'transport' | 'limits';
type Range = readonly [min: number, max: number];

export type ShrunkenLimits = { readonly [Name in Section]?: Partial<Config[Name]> };

/** The sizes of logs, appends, chunks and caches are small in every seed. See `draw-swarm.ts`. */
const ranges: { readonly [Name in Section]: { readonly [Setting in keyof Config[Name]]?: Range } } = {
  raft: {
    inflightMessagesMax: [1, 8],
    applyBytesMax: [1024, 8192],
    logCacheBytesMax: [1024, 8192],
    mailboxMessagesMax: [16, 64],
    pendingRequestsMax: [2, 32],
    joinedBytesMax: [1, 512],
    readiesPerTurnMax: [1, 2],
    promotionLagMax: [1, 16],
  },
  state: { sweepItemsMax: [1, 8], sweepItemsUnhurried: [1, 4] },
  snapshots: { transfersMax: [1, 1] },
  placement: { movesMax: [1, 1] },
  transport: { requestsMax: [8, 32], smallAnswerBytesMax: [16, 256], coalesceBytesMax: [1024, 4096] },
  limits: {
    requestsMax: [8, 32],
    writesUnderWayMin: [1, 8],
    writeWaitMs: [2, 30],
    stallWaitMs: [10, 200],
    stalledBytesMax: [1024, 16_384],
    batchReadsAtOnce: [1, 4],
    scanPieceKeysMax: [1, 16],
    scanPiecesAtOnce: [1, 4],
    leaderWaitMsMax: [50, 500],
  },
};

const shrunkenShare = 0.3;

export function drawShrunkenLimits(random: Random): ShrunkenLimits {
  const draw = (section: string, settings: Readonly<Record<string, Range>>): Record<string, number> => {
    const drawn: Record<string, number> = {};
    for (const [name, [min, max]] of Object.entries(settings)) {
      // Each has a stream of its own, so that a new row changes no other.
      const own = random.stream(`limit ${section}.${name}`);
      if (own.chance(shrunkenShare)) drawn[name] = Math.round(own.magnitude(min, max));
    }
    return drawn;
  };
  return Object.fromEntries(Object.entries(ranges).map(([section, settings]) => [section, draw(section, settings)]));
}

export function withLimits<Settings extends Pick<Config, Section>>(config: Settings, limits: ShrunkenLimits): Settings {
  const sections = Object.entries(limits).map(([name, values]) => [name, { ...config[name as Section], ...values }]);
  return { ...config, ...(Object.fromEntries(sections) as Partial<Settings>) };
}
