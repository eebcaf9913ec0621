import { dayMs, hourMs, integer, milliseconds, minuteMs, oneOf, section, setting } from '../declaration.ts';
import { file } from '../formats.ts';

const modeDefault = { default: 'off', defaultText: '`required` with `tls.certFile`, else `off`' } as const;

export const tls = section('TLS for clients, and mutual TLS between nodes.', {
  certFile: setting<string | undefined>(file, {
    defaultText: 'none',
    public: true,
    description:
      "PEM file with this node's certificate, followed by any intermediates. It must name the node id as its common " +
      'name or as a DNS name.',
  }),
  keyFile: setting<string | undefined>(file, {
    defaultText: 'none',
    public: true,
    description: 'PEM file with the private key of `tls.certFile`, without a passphrase.',
  }),
  caFile: setting<string | undefined>(file, {
    defaultText: 'none',
    public: true,
    description: 'PEM file with the CA certificates that sign the nodes of this cluster. Peer TLS requires it.',
  }),
  http: oneOf(['off', 'optional', 'required'], {
    ...modeDefault,
    public: true,
    description: 'TLS on the client port. `optional` serves both HTTP and HTTPS there.',
  }),
  peer: oneOf(['off', 'accept', 'dial', 'required'], {
    ...modeDefault,
    public: true,
    description:
      'Mutual TLS between nodes. `accept` accepts TLS and plaintext, `dial` also connects with TLS, and `required` ' +
      'also refuses plaintext. A running cluster takes these steps one rolling restart at a time.',
  }),
  reloadIntervalMs: milliseconds({
    default: 5000,
    range: [10, hourMs],
    description: 'Interval between checks of the certificate, key and CA files for changes.',
  }),
  expiryWarningMs: milliseconds({
    default: 14 * dayMs,
    range: [0, 3650 * dayMs],
    description:
      'A warning is logged once a certificate expires within this time and is in the last quarter of its lifetime.',
  }),
  handshakeTimeoutMs: milliseconds({
    default: 10_000,
    range: [10, 10 * minuteMs],
    description: 'Timeout for the TLS handshake of a client. Peers have `transport.handshakeTimeoutMs`.',
  }),
  handshakesMax: integer({
    default: 1024,
    range: [1, 1_048_576],
    description: 'Client connections that have not completed the TLS handshake. Beyond it, the oldest is closed.',
  }),
});
