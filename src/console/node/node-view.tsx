/** One node. The node that serves the page reports on it, so the page also works while this node is down. */
import type { Member, NodeStats } from '../api/types.ts';
import { useCluster } from '../cluster/cluster-state.ts';
import { Loading } from '../cluster/health-parts.tsx';
import { isDown, isUnavailable } from '../cluster/health.ts';
import { NodeLinks } from '../cluster/node-link.tsx';
import { Disk, NodeState } from '../cluster/nodes-panel.tsx';
import { PeerRoundTrips } from '../cluster/zone-parts.tsx';
import { formatBytes, formatCount, formatDuration, plural } from '../format.ts';
import { EventsPanel } from '../overview/events-panel.tsx';
import { Plots } from '../overview/plots.tsx';
import { nodeHref } from '../route.ts';
import { useAccess } from '../session/access.ts';
import { TokenLacks } from '../session/token-lacks.tsx';
import { Empty, Facts, Note, PageHead } from '../ui/parts.tsx';
import { RelativeTime } from '../ui/time.tsx';
import { ReplicasPanel } from './replicas-panel.tsx';

export function NodeView({ id }: { readonly id: string }) {
  const { cluster, stats } = useCluster();
  const { isMonitor } = useAccess();
  const members = cluster?.nodes.filter(({ state }) => state !== 'removed').map(({ nodeId }) => nodeId) ?? [];
  const node = cluster?.nodes.find(({ nodeId }) => nodeId === id);
  const own = stats.find((one) => one.id === id);
  return (
    <>
      <PageHead title={`Node ${id}`}>
        {node && (
          <nav class="row other-nodes" aria-label="Nodes">
            {members.map((member) => (
              <a key={member} class="button small" href={nodeHref(member)} aria-current={member === id && 'page'}>
                {member}
              </a>
            ))}
          </nav>
        )}
      </PageHead>
      {cluster === undefined && (
        <Empty>
          <Loading />
        </Empty>
      )}
      {cluster && node === undefined && (
        <Note tone="warn">
          The cluster has no node with this id. Its nodes are <NodeLinks ids={members} />.
        </Note>
      )}
      {node && (
        <>
          {(isDown(node) || own?.reachable === false) && <Outage id={id} />}
          <section class="panel padded" aria-label="Details">
            <NodeFacts node={node} stats={own} />
            <PeerRoundTrips stats={own} />
          </section>
          {!isMonitor && <TokenLacks action="see plots, resources or events" lacks="the monitor role" />}
          {isMonitor && node.state !== 'removed' && <Plots node={id} />}
          <div class="overview">
            <div class="stack cluster">
              <ReplicasPanel nodeId={id} />
            </div>
            {isMonitor && <EventsPanel node={id} />}
          </div>
        </>
      )}
    </>
  );
}

/** What it means for clients that the node is unreachable. */
function Outage({ id }: { readonly id: string }) {
  const held = useCluster().partitions.filter(({ replicas }) => replicas.some(({ nodeId }) => nodeId === id));
  const lost = held.filter(isUnavailable).length;
  return (
    <Note tone={lost > 0 ? 'bad' : 'warn'}>
      <strong>{id} is not responding.</strong>{' '}
      {lost > 0 && `Without a leader or a quorum: ${formatCount(lost)} of its ${plural(held.length, 'partition')}.`}
      {lost === 0 && held.length > 0 && 'Other nodes serve all of its partitions.'}
    </Note>
  );
}

/** `stats` is undefined for a token that may not read them. Such facts are omitted, unlike those that are unknown. */
function NodeFacts({ node, stats }: { readonly node: Member; readonly stats: NodeStats | undefined }) {
  const { version, uptimeMs, disk, memoryBytes, descriptors, certificate } = stats ?? {};
  const unknown = stats && <span class="muted">unknown</span>;
  const labels = Object.entries(node.labels).map(([name, value]) => `${name}=${value}`);
  return (
    <Facts
      rows={{
        State: <NodeState node={node} />,
        Version: version ?? unknown,
        Uptime: uptimeMs === undefined ? unknown : formatDuration(uptimeMs),
        'API address': node.embedded === true ? 'none (embedded)' : node.http,
        'Peer address': node.embedded === true ? undefined : node.peer,
        Labels: labels.length === 0 ? undefined : labels.join(', '),
        Disk: disk === undefined ? unknown : <Disk {...disk} />,
        Memory: memoryBytes === undefined ? unknown : formatBytes(memoryBytes),
        'Open files': descriptors && `${formatCount(descriptors.open)} of ${formatCount(descriptors.limit)}`,
        'Certificate expires': certificate && <RelativeTime at={certificate.expiresAt} />,
      }}
    />
  );
}
