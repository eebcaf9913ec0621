/** Names callers. Users choose the names of tokens and clients, so these are escaped like keys. */
import type { Top } from '../api/types.ts';
import { NodeLinks } from '../cluster/node-link.tsx';
import { formatShare, plural } from '../format.ts';
import { KeyName } from '../keys/entry-parts.tsx';
import { keyFromText, keyLabel, type Key } from '../keys/key.ts';
import { loadHref } from '../route.ts';
import { Note } from '../ui/parts.tsx';

type CallerShare = Top['keys'][number]['callers'][number];

/** The token, the address and the client, each with a link to its load. */
export function Caller({ tokenId, tokenName, address, client, clients }: Omit<CallerShare, 'share'>) {
  if ((tokenId ?? address ?? client) === undefined) return <em>unknown caller</em>;
  return (
    <span class="caller">
      <CallerLink kind={`Token ${tokenId ?? ''}`} name={tokenName ?? tokenId} />
      <CallerLink kind="Address" name={address} />
      <CallerLink kind="Client" name={client} />
      {clients !== undefined && (
        <small class="nowrap" title="At least">
          {plural(clients, 'client')}
        </small>
      )}
    </span>
  );
}

function CallerLink({ kind, name }: { readonly kind: string; readonly name: string | undefined }) {
  if (!name) return null;
  return (
    <a href={loadHref('' as Key, name)} class="clip" title={`${kind}: ${keyLabel(keyFromText(name))}`}>
      <KeyName name={keyFromText(name)} />
    </a>
  );
}

export function CallerShares({ callers }: { readonly callers: readonly CallerShare[] }) {
  return (
    <ul class="shares">
      {callers.map((caller, index) => (
        <li key={index}>
          <small class="end nowrap">{formatShare(caller.share)}</small> <Caller {...caller} />
        </li>
      ))}
    </ul>
  );
}

export function MissingNodes({ missing }: Pick<Top, 'missing'>) {
  if (missing.length === 0) return null;
  return (
    <Note tone="warn">
      This report lacks the callers of <NodeLinks ids={missing} />: unreachable or still joining.
    </Note>
  );
}
