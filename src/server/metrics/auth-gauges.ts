/** Authentication on this node, read at a scrape. No label holds a token or its name. */
import { Counter, Gauge, type Registry } from 'prom-client';
import type { NodeReadings } from './ports.ts';

export function authGauges(registry: Registry): (readings: NodeReadings) => void {
  const registers = [registry];
  const required = new Gauge({
    name: 'flotilla_auth_required',
    help: 'Gauge, 1 or 0: whether this node requires tokens.',
    registers,
  });
  const policyAge = new Gauge({
    name: 'flotilla_auth_policy_age_seconds',
    help: 'Gauge, seconds: since the tokens and roles were last confirmed. 0 on a node that has never used them.',
    registers,
  });
  const expiry = new Gauge({
    name: 'flotilla_auth_token_expiry_timestamp_seconds',
    help: 'Gauge, seconds since 1970: when a token expires. At most 50 tokens: admin tokens, then the next to expire.',
    labelNames: ['token_id'],
    registers,
  });
  const requests = new Counter({
    name: 'flotilla_auth_requests_total',
    help: 'Counter, requests: to routes that are not public, by their token, also while none is required.',
    labelNames: ['token'],
    registers,
  });
  const suppressed = new Counter({
    name: 'flotilla_audit_suppressed_total',
    help: 'Counter, lines: omitted from the audit log because of auth.auditLinesMax, by kind.',
    labelNames: ['kind'],
    registers,
  });
  const refusals = new Counter({
    name: 'flotilla_quota_refusals_total',
    help: "Counter, requests: refused on this node because of a token's quota or request rate, by quota.",
    labelNames: ['quota'],
    registers,
  });
  return ({ auth, quotaRefusals }) => {
    refusals.reset();
    for (const [quota, count] of Object.entries(quotaRefusals)) refusals.inc({ quota }, count);
    required.set(auth.required ? 1 : 0);
    policyAge.set((auth.policyAgeMs ?? 0) / 1000);
    expiry.reset();
    for (const { id, expiresAtMs } of auth.expiring) expiry.set({ token_id: id }, expiresAtMs / 1000);
    requests.reset();
    for (const [token, count] of Object.entries(auth.requests)) requests.inc({ token }, count);
    suppressed.reset();
    for (const [kind, count] of Object.entries(auth.auditSuppressed)) suppressed.inc({ kind }, count);
  };
}
