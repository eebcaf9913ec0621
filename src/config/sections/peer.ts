import { integer, section, setting } from '../declaration.ts';
import { host, hostPort } from '../formats.ts';

export const peer = section('The listener for other nodes.', {
  host: setting(host, {
    defaultText: '`127.0.0.1`',
    required: true,
    public: true,
    description:
      'Address that the listener for other nodes binds to. Anything but loopback requires TLS and tokens, or `insecure`.',
  }),
  port: integer({
    defaultText: 'required, or `http.port` + 100 in a quick start',
    required: true,
    range: [1, 65_535],
    public: true,
    description: 'Port for traffic between nodes.',
  }),
  advertise: setting(hostPort, {
    defaultText: 'from `bootstrap.nodes`, else host and port',
    public: true,
    description: 'Address at which other nodes reach this node. It cannot be derived from a wildcard `peer.host`.',
  }),
});
