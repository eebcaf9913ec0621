import { integer, section, setting, type Format } from '../declaration.ts';
import { host, hostPort, name } from '../formats.ts';

const addresses: Format = {
  reads: 'json',
  rangeText: 'object',
  expected: 'an object of node ids and peer addresses, like { "n2": "10.0.0.2:7101" }',
  check: { type: 'object', maxProperties: 1024, propertyNames: name.check, additionalProperties: hostPort.check },
};

export const peer = section('The listener for other nodes.', {
  host: setting(host, {
    defaultText: '`127.0.0.1`',
    required: true,
    public: true,
    description: 'Address that the listener for other nodes binds to.',
  }),
  port: integer({
    defaultText: '`http.port` + 100 in a quick start',
    required: true,
    range: [1, 65_535],
    public: true,
    description: 'Port for traffic between nodes.',
  }),
  advertise: setting(hostPort, {
    defaultText: 'derived',
    public: true,
    description: 'Where other nodes reach this node. It cannot be derived from a wildcard host.',
  }),
  addresses: setting<Readonly<Record<string, string>> | undefined>(addresses, {
    defaultText: 'none',
    public: true,
    description:
      'New peer addresses by node id, like `{ "n2": "10.0.0.2:7101" }`. Needed only if several members move at once.',
  }),
});
