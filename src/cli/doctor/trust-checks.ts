/**
 * Finds certificates and CA files that do not fit together. Open connections hide such a fault until a node restarts,
 * and each step of a CA rotation must have reached every node before the next begins.
 */
import { dirname } from 'node:path';
import { trusts, type CertificateTrust } from '../../network/sockets/certificate-trust.ts';
import { FlotillaError } from '../../client/connect.ts';
import { nodeDirectoryTrust } from '../../network/pki/cluster-directory.ts';
import { fail, warn, type Check, type Finding } from './finding.ts';
import type { Observation } from './observation.ts';

/** By node id or directory. */
type Holders = ReadonlyMap<string, CertificateTrust>;

/** The node directories next to the command's CA file, if that is the one that `flotilla init` wrote. */
export function observeDirectories(caFile: string | undefined): Holders {
  return caFile === undefined || caFile === '' ? new Map() : nodeDirectoryTrust(dirname(caFile));
}

/** Adds the trust problems to the findings of `check`. If there are any, its `ok` findings are dropped. */
export function withTrust(check: Check): Check {
  return (observed) => {
    const [problems, others] = [trustProblems(observed), check(observed)];
    return problems.length === 0 ? others : [...problems, ...others.filter(({ level }) => level !== 'ok')];
  };
}

function trustProblems({ stats, directories = new Map() }: Observation): Finding[] {
  const reported = stats instanceof FlotillaError ? [] : stats.flatMap(({ id, tls }) => (tls ? { id, ...tls } : []));
  const notLoaded = reported.flatMap(({ id, reloadFailed }) => (reloadFailed ? id : []));
  // Only a node without peer TLS can have loaded a certificate that its CA file does not cover.
  const nodes = reported.filter((node) => trusts(node, node)).map((node) => [node.id, node] as const);
  const unusable = [...directories].flatMap(([path, trust]) => (trusts(trust, trust) ? [] : path));
  const rejections = rejected(new Map(nodes));
  return [
    notLoaded.length > 0 &&
      fail(
        `${notLoaded.join(', ')} cannot load the TLS files on disk, and would not start again`,
        'The log names the cause. Install a certificate, key and CA file that belong together.',
      ),
    unusable.length > 0 &&
      warn(
        `ca.pem lacks the CA of cert.pem in ${unusable.join(', ')}`,
        'A node cannot start from such a directory. Run "flotilla cert renew", which writes both files.',
      ),
    ...rejections,
    rejections.length === 0 &&
      unfinished(new Map([...nodes, ...[...directories].filter(([path]) => !unusable.includes(path))])),
  ].filter((finding) => finding !== false);
}

function rejected(nodes: Holders): Finding[] {
  const untrustedBy = (verifier: CertificateTrust): string =>
    [...nodes].flatMap(([id, subject]) => (trusts(verifier, subject) ? [] : id)).join(', ');
  return [...groups(nodes, untrustedBy)].flatMap(([subjects, verifiers]) =>
    subjects === ''
      ? []
      : fail(
          `the CA file of ${verifiers} lacks the CA of ${subjects}`,
          'These nodes cannot connect again. Give every node a CA file with both CAs. See docs/operations/security.md#rotate-the-ca.',
        ),
  );
}

function unfinished(holders: Holders): Finding | false {
  const advice = 'If you are replacing the CA, install the current files on every node before the next step.';
  const files = [...groups(holders, ({ authorities }) => authorities.join()).values()];
  if (files.length > 1) return warn(`the CA files differ: ${files.join(' versus ')}`, advice);
  const signers = [...groups(holders, ({ issuers }) => issuers.at(-1) ?? '').values()];
  return signers.length > 1 && warn(`the certificates are from different CAs: ${signers.join(' versus ')}`, advice);
}

/** The names of the holders with each key, separated by commas. */
function groups(holders: Holders, keyOf: (trust: CertificateTrust) => string): Map<string, string> {
  const names = new Map<string, string>();
  for (const [name, trust] of holders) {
    const key = keyOf(trust);
    names.set(key, names.has(key) ? `${names.get(key)}, ${name}` : name);
  }
  return names;
}
