import { integer, section, setting } from '../declaration.ts';
import { host, httpUrl } from '../formats.ts';

export const http = section('The listener for clients.', {
  host: setting(host, {
    defaultText: '`127.0.0.1`',
    required: true,
    public: true,
    description: 'Address that the HTTP API binds to.',
  }),
  port: integer({
    defaultText: '7001 in a quick start',
    required: true,
    range: [1, 65_535],
    public: true,
    description: 'Port of the HTTP API.',
  }),
  advertise: setting(httpUrl, {
    defaultText: 'derived',
    public: true,
    description: 'Where clients and redirects reach this node. It cannot be derived from a wildcard host.',
  }),
});
