import type { ResponseBody } from '../../api/schemas.ts';
import { Note, PageHead } from '../ui/parts.tsx';
import { usePoll } from '../ui/use-poll.ts';
import { RolesPanel } from './roles-panel.tsx';
import { TokensPanel } from './tokens-panel.tsx';

export function AccessView() {
  const status = usePoll<ResponseBody<'authStatus'>>('/v1/auth', { intervalMs: 10_000 });
  const roles = usePoll<ResponseBody<'roles'>>('/v1/auth/roles', { intervalMs: 5000 });
  return (
    <>
      <PageHead title="Access" />
      {status.data?.state === 'disabled' && (
        <Note tone="warn">
          This cluster does not require tokens yet. Create an admin token, then run <code>flotilla auth enable</code>.
        </Note>
      )}
      <TokensPanel roles={roles.data?.roles.map(({ name }) => name) ?? []} />
      <RolesPanel roles={roles} />
    </>
  );
}
