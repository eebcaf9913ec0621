/** The state of a node's certificates. `readings` returns undefined on a node without TLS. */
import { Gauge, type Registry } from 'prom-client';
import type { CertificateReadings } from '../../network/sockets/certificates.ts';

export function registerTlsGauges(registry: Registry, readings: () => CertificateReadings | undefined): void {
  const registers = [registry];
  new Gauge({
    name: 'flotilla_tls_certificate_expiry_timestamp_seconds',
    help: "Gauge, seconds: when the node's certificate, or the first of its issuers, expires, since the Unix epoch.",
    labelNames: ['certificate'],
    registers,
    collect() {
      this.reset();
      for (const [certificate, atMs] of Object.entries(readings()?.expiresAt ?? {})) {
        if (typeof atMs === 'number') this.set({ certificate }, atMs / 1000);
      }
    },
  });
  new Gauge({
    name: 'flotilla_tls_reload_failed',
    help: 'Gauge, 0 or 1: the TLS files cannot be loaded, so the previous ones stay in use.',
    registers,
    collect() {
      this.set(readings()?.reloadFailed === true ? 1 : 0);
    },
  });
}
