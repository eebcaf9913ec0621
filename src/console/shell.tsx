/** The frame around every view: navigation, the cluster's health, and the banner for a node that is gone. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { SelfBody } from '../api/auth-schemas.ts';
import { AccessView } from './access/access-view.tsx';
import { ApiError, connectedNode } from './api/http.ts';
import { ClusterContext, useCluster, useClusterState } from './cluster/cluster-state.ts';
import { OutageBanner } from './cluster/health-parts.tsx';
import { NodeLink } from './cluster/node-link.tsx';
import { ChangesView } from './diagnosis/changes-view.tsx';
import { LoadView } from './diagnosis/load-view.tsx';
import { SizesView } from './diagnosis/sizes-view.tsx';
import { FolderView } from './keys/folder-view.tsx';
import { KeyView, NewKeyView } from './keys/key-view.tsx';
import { keyLabel, type Key } from './keys/key.ts';
import { LeasesView } from './leases/leases-view.tsx';
import { NodeView } from './node/node-view.tsx';
import { OperationsView } from './operations/operations-view.tsx';
import { OverviewView } from './overview/overview-view.tsx';
import { QueueView } from './queues/queue-view.tsx';
import { QueuesView } from './queues/queues-view.tsx';
import { pathOf } from './queues/queues.ts';
import { changesHref, folderHref, parseRoute, sizesHref, type Route } from './route.ts';
import { useAccess, type Access } from './session/access.ts';
import { announceSignOut } from './session/sign-outs.ts';
import { endSession } from './session/token.ts';
import { focusTitle } from './ui/dialog.tsx';
import { Button, Logo, PageHead, Status } from './ui/parts.tsx';
import { Tasks } from './ui/task-dialog.tsx';

const hasKeys = ({ read, write }: Access): boolean => read.length + write.length > 0;

const adminKeyViews = ['sizes', 'changes'];

const sections = [
  { title: 'Overview', href: '#/', views: ['overview', 'node'], isAllowed: () => true },
  { title: 'Load', href: '#/load', views: ['load'], isAllowed: (access: Access) => access.isAdmin },
  { title: 'Keys', href: '#/keys/', views: ['keys', 'key', 'new', ...adminKeyViews], isAllowed: hasKeys },
  { title: 'Queues', href: '#/queues', views: ['queues', 'queue'], isAllowed: ({ read }: Access) => read.length > 0 },
  { title: 'Leases', href: '#/leases', views: ['leases'], isAllowed: hasKeys },
  { title: 'Operations', href: '#/operations', views: ['operations'], isAllowed: (access: Access) => access.isMonitor },
  { title: 'Access', href: '#/access', views: ['access'], isAllowed: (access: Access) => access.isAdmin },
];

export function Shell({ self }: { readonly self: SelfBody }) {
  const access = useAccess();
  const state = useClusterState(access);
  const route = useRoute();
  const section = sections.find(({ views }) => views.includes(route.view));
  const isRefused = section?.isAllowed(access) === false || (adminKeyViews.includes(route.view) && !access.isAdmin);
  const { health, cluster } = state;
  const name = subjectOf(route) ?? section?.title ?? 'Not found';
  const servedBy = connectedNode();
  const alert = health.tone === 'warn' || health.tone === 'bad' ? `${health.label} · ` : '';
  useEffect(() => void (document.title = `${alert}${name} · Flotilla`), [alert, name]);

  function signOut(): void {
    if (self.id !== null) announceSignOut(self.id);
    endSession('signed-out');
  }

  return (
    <ClusterContext.Provider value={state}>
      <header class="top">
        <button type="button" class="skip" onClick={focusTitle}>
          Skip to content
        </button>
        <span class="brand">
          <Logo /> Flotilla
        </span>
        <nav aria-label="Sections">
          {sections
            .filter(({ isAllowed }) => isAllowed(access))
            .map(({ title, href }) => (
              <a
                key={href}
                href={href === section?.href ? (keysRootOf(route) ?? href) : href}
                aria-current={href === section?.href ? 'page' : undefined}
              >
                {title}
              </a>
            ))}
          <a href="docs">API</a>
        </nav>
        <span class="where muted">
          {cluster && (
            <>
              {cluster.name} · through {servedBy === undefined ? 'an unknown node' : <NodeLink id={servedBy} />}
            </>
          )}
        </span>
        <span class="health-badge" role="status" title={health.reason}>
          <Status tone={health.tone}>{health.label}</Status>
        </span>
        {self.id !== null && (
          <span class="account">
            <span class="clip">
              {self.name} <span class="muted">({self.roles.join(', ') || 'no roles'})</span>
            </span>
            <Button kind="small" onClick={signOut}>
              Sign out
            </Button>
          </span>
        )}
      </header>
      <main>
        <Banner />
        {section?.title !== 'Overview' && <OutageBanner />}
        <Tasks>{isRefused ? <PageHead title="Your token may not use this page" /> : viewOf(route)}</Tasks>
      </main>
    </ClusterContext.Provider>
  );
}

/** The key, queue or node that the page shows. */
function subjectOf(route: Route): string | undefined {
  if (route.view === 'node') return `Node ${route.id}`;
  if (route.view === 'queue') return `Queue ${keyLabel(pathOf(route.queue))}`;
  return route.view === 'key' ? keyLabel(route.key) : undefined;
}

/** Among the views of keys, the link to the section keeps the chosen delimiter. */
function keysRootOf(route: Route): string | undefined {
  return 'delimiter' in route ? folderHref('' as Key, { delimiter: route.delimiter }) : undefined;
}

function viewOf(route: Route) {
  switch (route.view) {
    case 'overview':
      return <OverviewView />;
    case 'node':
      return <NodeView key={route.id} id={route.id} />;
    case 'keys':
      return <FolderView {...route} />;
    case 'key':
      return <KeyView key={route.key} name={route.key} delimiter={route.delimiter} />;
    case 'new':
      return <NewKeyView key={route.folder} folder={route.folder} delimiter={route.delimiter} />;
    case 'load':
      return <LoadView {...route} />;
    case 'sizes':
      return <SizesView key={sizesHref(route.prefix, route.delimiter)} {...route} />;
    case 'changes':
      return <ChangesView key={changesHref(route.name, route)} {...route} />;
    case 'queues':
      return <QueuesView />;
    case 'queue':
      return <QueueView key={pathOf(route.queue)} queue={route.queue} state={route.state} />;
    case 'leases':
      return <LeasesView />;
    case 'operations':
      return <OperationsView />;
    case 'access':
      return <AccessView />;
    case 'unknown':
      return <PageHead title="There is no such page" />;
  }
}

function useRoute(): Route {
  const [hash, setHash] = useState(location.hash);
  const shown = useRef(hash);
  useEffect(() => {
    const onChange = (): void => setHash(location.hash);
    window.addEventListener('hashchange', onChange);
    onChange();
    return () => window.removeEventListener('hashchange', onChange);
  }, []);
  useEffect(() => {
    if (shown.current === hash) return;
    shown.current = hash;
    // Typing in the key filter changes the URL too, and must keep the focus.
    if (document.activeElement?.matches('input, textarea') === true) return;
    window.scrollTo(0, 0);
    focusTitle();
  }, [hash]);
  return parseRoute(hash);
}

function Banner() {
  const { error, updatedAt, cluster } = useCluster();
  if (error === undefined) return null;
  const node = connectedNode();
  const didRespond = error instanceof ApiError && error.problem !== undefined;
  const others = cluster?.nodes.filter(({ nodeId, state, http }) => {
    return nodeId !== node && state === 'up' && /^https?:\/\//i.test(http);
  });
  return (
    <div class="note bad banner" role="alert">
      <strong>
        {node ?? 'This node'}, which serves this page, {didRespond ? 'cannot report the cluster' : 'is not responding'}.
      </strong>{' '}
      {error.message} {updatedAt !== undefined && `Showing the state at ${new Date(updatedAt).toLocaleTimeString()}. `}
      Retrying…
      {others?.slice(0, 3).map(({ nodeId, http }) => (
        <a key={nodeId} href={`${http}/${location.hash}`}>
          Open on {nodeId}
        </a>
      ))}
    </div>
  );
}
