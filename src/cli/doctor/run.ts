import { FlotillaError } from '../../client/connect.ts';
import { parseServers } from '../../client/http/addresses.ts';
import { trustedCas } from '../../client/http/tls.ts';
import { credentialsOf } from '../session/credentials.ts';
import { exitCodes, line, print, printLines, withStore, type ClientFlags } from '../session/session.ts';
import { explainUnformed } from '../session/unformed-cluster.ts';
import { capacity } from './capacity-check.ts';
import { changes } from './changes-check.ts';
import { reachability, redundancy, versions } from './cluster-checks.ts';
import { cores } from './cores-check.ts';
import { noMemberWithData } from './empty-nodes-check.ts';
import { findingLines, type NamedFinding } from './finding-lines.ts';
import { fail, type Finding } from './finding.ts';
import { allNodes, featureLevels, needing, splits, wholeHistory } from './gaps.ts';
import { hosts } from './host-check.ts';
import { leaders } from './leaders-check.ts';
import { betterWitness } from './links-check.ts';
import { certificates, clocks, descriptors, disk, fsync } from './node-checks.ts';
import { observe, searchPastEmptyNodes } from './observe.ts';
import type { Observation } from './observation.ts';
import { partitions } from './partitions-check.ts';
import { queues } from './queue-check.ts';
import { readAhead } from './read-ahead-check.ts';
import { scrubs } from './scrub-check.ts';
import { tokens } from './token-check.ts';
import { observeDirectories, withTrust } from './trust-checks.ts';
import { zones } from './zone-check.ts';

export interface DoctorFlags extends ClientFlags {
  readonly strict?: boolean;
}

const checks = {
  reachability: needing([allNodes], reachability),
  redundancy,
  hosts,
  zones: needing([allNodes], zones),
  leaders: needing([allNodes, wholeHistory], leaders),
  partitions: needing([splits, wholeHistory], partitions),
  cores: needing([wholeHistory], cores),
  changes,
  versions: needing([allNodes, featureLevels], versions),
  certificates: needing([allNodes], withTrust(certificates)),
  tokens: needing([allNodes], tokens),
  disk: needing([allNodes], disk),
  capacity: needing([allNodes], capacity),
  'read-ahead': needing([allNodes], readAhead),
  fsync: needing([allNodes], fsync),
  descriptors: needing([allNodes], descriptors),
  clocks: needing([allNodes], clocks),
  queues,
  scrubs: needing([allNodes], scrubs),
};

export function diagnose(observed: Observation): NamedFinding[] {
  return Object.entries(checks).flatMap(([check, run]) => run(observed).map((finding) => ({ check, ...finding })));
}

export function runDoctor(flags: DoctorFlags): Promise<void> {
  return examine(flags, { mayAskAnother: true });
}

async function examine(flags: DoctorFlags, { mayAskAnother }: { readonly mayAskAnother: boolean }): Promise<void> {
  const askAnother = (server: string): Promise<void> =>
    examine({ ...flags, server, serverIsDefault: false }, { mayAskAnother: false });
  await withStore(flags, async (store, agent) => {
    const { tls } = await credentialsOf(flags, process.env);
    const options = { ca: tls && trustedCas(tls), timeoutMs: flags.timeout, agent };
    let observed: Observation;
    try {
      observed = await observe(store, options);
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      const isWaiting = mayAskAnother && agent === undefined && error.code === 'no_leader';
      const found = isWaiting
        ? await searchPastEmptyNodes(parseServers(flags.server, { tls: !!tls }), options)
        : undefined;
      if (found?.server !== undefined) return askAnother(found.server);
      if (found !== undefined) return report(flags, [{ check: 'reachability', ...noMemberWithData(found.empty) }]);
      const explained = await explainUnformed(error, flags);
      // `withStore` prints the error and sets the exit code. A script still expects JSON.
      if (flags.json === true) await print(line(noStatus(explained)));
      throw explained;
    }
    const server = mayAskAnother ? betterWitness(observed) : undefined;
    if (server !== undefined) return askAnother(server);
    const directories = observeDirectories(flags.ca ?? process.env['FLOTILLA_CA']);
    return report(flags, diagnose({ ...observed, directories }));
  });
}

async function report(flags: DoctorFlags, findings: readonly NamedFinding[]): Promise<void> {
  const count = (level: Finding['level']): number => findings.filter((finding) => finding.level === level).length;
  const level = (['fail', 'warn', 'skip'] as const).find((one) => count(one) > 0) ?? 'ok';
  if (level === 'fail' || (level !== 'ok' && flags.strict === true)) process.exitCode = exitCodes.other;
  const summary =
    level === 'ok'
      ? 'No problems found.'
      : `Failed: ${count('fail')}. Warnings: ${count('warn')}. Skipped: ${count('skip')}.`;
  await printLines(flags, { level, findings }, [...findings.flatMap(findingLines), summary]);
}

function noStatus({ code, detail }: FlotillaError): object {
  const advice =
    code === 'no_leader'
      ? 'See docs/operations/recovery.md#a-node-is-down-or-not-ready.'
      : 'Check that the nodes are running, and check --server, --ca and the token.';
  const finding = fail(detail, advice);
  return { level: 'fail', findings: [{ check: 'reachability', ...finding }] };
}
