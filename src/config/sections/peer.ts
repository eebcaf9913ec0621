import { integer, section, setting, type Format } from '../declaration.ts';
import { host, hostPort, name } from '../formats.ts';

const addresses: Format = {
  reads: 'json',
  expected: 'an object of node ids and peer addresses, like { "n2": "10.0.0.2:7101" }',
  check: { type: 'object', maxProperties: 1024, propertyNames: name.check, additionalProperties: hostPort.check },
};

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
  addresses: setting<Readonly<Record<string, string>> | undefined>(addresses, {
    defaultText: 'none',
    public: true,
    description: 'Peer addresses of members that have moved, by node id. Needed only if several move at once.',
  }),
});
