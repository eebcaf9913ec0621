/** Links to the page of a node. */
import { nodeHref } from '../route.ts';
import { useCluster } from './cluster-state.ts';

export function NodeLink({ id }: { readonly id: string }) {
  return (
    <a class="node-link" href={nodeHref(id)}>
      {id}
    </a>
  );
}

/** A list of nodes, or "none". */
export function NodeLinks({ ids }: { readonly ids: readonly string[] }) {
  if (ids.length === 0) return <>none</>;
  return <>{ids.map((id, index) => [index > 0 && ', ', <NodeLink key={id} id={id} />])}</>;
}

/** A sentence in which the members' ids are links. An id that is a number or "a" may mean something else there. */
export function NodeText({ text }: { readonly text: string }) {
  const nodes = useCluster().cluster?.nodes ?? [];
  const isNode = (word: string): boolean => !/^(\d+|a)$/.test(word) && nodes.some(({ nodeId }) => nodeId === word);
  return <>{text.split(/([\w.-]*[\w-])/).map((word) => (isNode(word) ? <NodeLink id={word} /> : word))}</>;
}
