import { dayMs, hourMs, integer, milliseconds, minuteMs, oneOf, section, setting } from '../declaration.ts';
import { file } from '../formats.ts';

const modeDefault = { default: 'off', defaultText: '`required` with `tls.certFile`, else `off`' } as const;

export const tls = section('TLS for clients, and mutual TLS between nodes.', {
  certFile: setting<string | undefined>(file, {
    defaultText: 'none',
    public: true,
    description:
      "This node's PEM certificate, then any intermediates. Its common name or a DNS name must be the node id.",
  }),
  keyFile: setting<string | undefined>(file, {
    defaultText: 'none',
    public: true,
    description: 'The PEM private key, without a passphrase.',
  }),
  caFile: setting<string | undefined>(file, {
    defaultText: 'none',
    public: true,
    description: "The PEM certificates of the cluster's CAs. Peer TLS requires it.",
  }),
  http: oneOf(['off', 'optional', 'required'], {
    ...modeDefault,
    public: true,
    description: 'TLS for clients. `optional` serves both HTTP and HTTPS.',
  }),
  peer: oneOf(['off', 'accept', 'dial', 'required'], {
    ...modeDefault,
    public: true,
    description:
      'Mutual TLS between nodes. `accept` accepts it, `dial` also connects with it, and `required` also refuses ' +
      'plaintext. Take one step per rolling restart.',
  }),
  reloadIntervalMs: milliseconds({
    default: 5000,
    range: [10, hourMs],
    description: 'Interval between checks for changed certificate, key and CA files.',
  }),
  expiryWarningMs: milliseconds({
    default: 14 * dayMs,
    range: [0, 3650 * dayMs],
    description: 'Warning period before a certificate expires, at most a quarter of its lifetime.',
  }),
  handshakeTimeoutMs: milliseconds({
    default: 10_000,
    range: [10, 10 * minuteMs],
    description: "Timeout of a client's handshake.",
  }),
  handshakesMax: integer({
    default: 1024,
    range: [1, 1_048_576],
    description: 'Unfinished client handshakes. Beyond it, the oldest is closed.',
  }),
});
