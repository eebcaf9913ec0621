/** Option and result types of the calls on node certificates. */
import type { ChangeOptions } from './cluster-options.ts';

export interface RevokeCertificateOptions extends ChangeOptions {
  /** Revokes the certificate even if a partition loses its majority. Default false. */
  readonly force?: boolean;
}

/** Serial numbers are upper-case hexadecimal, without leading zeros. */
export interface CertificateStatus {
  /** `serial` is null for a member that is unreachable or has no peer TLS. */
  readonly nodes: readonly { readonly nodeId: string; readonly reachable: boolean; readonly serial: string | null }[];
  /** `nodeId` is the member that used the certificate when it was revoked, if one did. */
  readonly revoked: readonly { readonly serial: string; readonly nodeId: string | null; readonly revokedAt: Date }[];
}
