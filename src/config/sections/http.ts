import { integer, section, setting, type Declaration, type Format } from '../declaration.ts';
import { host, httpUrl } from '../formats.ts';

const hostNames: Format = {
  reads: 'list',
  rangeText: 'names',
  expected: 'a list of host names without wildcards, like ["flotilla.example.com"]',
  check: { type: 'array', items: { type: 'string', pattern: '^(https?://)?[A-Za-z0-9._-]+(:[0-9]+)?$' } },
};

/** It has no value unless it is given. */
const optional: { readonly allowedHosts?: Declaration<readonly string[]> } = {
  allowedHosts: setting<readonly string[]>(hostNames, {
    defaultText: 'none',
    public: true,
    description:
      'Further [names](http-api.md#host-names) under which browsers may use a node that has neither tokens nor TLS, ' +
      'such as that of a proxy.',
  }),
};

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
  ...optional,
});
