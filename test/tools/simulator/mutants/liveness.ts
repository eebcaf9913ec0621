/** Bugs that keep a cluster from healing while a fault lasts. Only a seed with such a fault finds them. */
import type { Mutant } from './patch.ts';

export const livenessMutants = {
  'repair-outrun': {
    description: 'A leader compacts the entries that the receiver of a snapshot needs next, so a repair never ends.',
    storyOnly: true,
    edits: [{ file: 'cluster/replica/catch-up/catch-up', find: "if (need?.type !== 'log')", replace: 'if (true)' }],
  },
  'mute-leader-trusted': {
    description:
      'A link counts as up while one direction works, so quiesced followers trust a leader that cannot send.',
    storyOnly: true,
    edits: [
      { file: 'network/transport/tcp-transport', find: '&& this.#listener.hears(peer)', replace: '' },
      {
        file: 'server/node/wiring/peers',
        find: 'onInboundChanged: (peer) => listeners()?.host.peerChanged(peer),',
        replace: '',
      },
    ],
  },
  'long-frame-unconfirmed': {
    description: 'The receiver of a long frame stays silent, so on a thin link its sender closes and starts again.',
    storyOnly: true,
    edits: [
      { file: 'network/transport/listener', find: 'inbound && this.#maybeSendReceipt(inbound)', replace: 'undefined' },
    ],
  },
  'backed-up-leader-followed': {
    description: 'Followers keep a leader that gets their acknowledgements seconds late.',
    storyOnly: true,
    edits: [{ file: 'cluster/host/group-host', find: 'isFromLeader && this', replace: 'false && this' }],
  },
} satisfies Record<string, Mutant>;
