/** The console's entry point. It finds out who the user is, and shows the sign-in form or the views. */
import { render } from 'preact';
import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import type { SelfBody } from '../api/auth-schemas.ts';
import { errorCode } from './api/http.ts';
import { AccessContext, accessOf } from './session/access.ts';
import { SignIn } from './session/sign-in.tsx';
import { currentToken, onTokenChange } from './session/token.ts';
import { Shell } from './shell.tsx';
import { ErrorNote } from './ui/parts.tsx';
import { usePoll } from './ui/use-poll.ts';

/** How soon the console notices a change to the token's roles. */
const grantsIntervalMs = 10_000;

function Console() {
  const [wasRefused, setWasRefused] = useState(false);
  const [token, setToken] = useState(currentToken);
  useLayoutEffect(() => {
    onTokenChange((reason) => {
      setWasRefused(reason === 'refused');
      setToken(currentToken());
    });
  }, []);
  // The key discards everything that an earlier token has read.
  return <Session key={token ?? ''} wasRefused={wasRefused} />;
}

function Session({ wasRefused }: { readonly wasRefused: boolean }) {
  const [needsToken, setNeedsToken] = useState(false);
  const self = usePoll<SelfBody>(needsToken ? undefined : '/v1/auth/self', { intervalMs: grantsIntervalMs });
  if (errorCode(self.error) === 'unauthenticated') setNeedsToken(true);
  const access = useMemo(() => self.data && accessOf(self.data), [self.data]);
  if (needsToken) return <SignIn wasRefused={wasRefused} />;
  if (self.data === undefined || access === undefined) {
    return (
      <main class="sign-in">
        <h1 class="muted">Connecting…</h1>
        <ErrorNote error={self.error} />
      </main>
    );
  }
  return (
    <AccessContext.Provider value={access}>
      <Shell self={self.data} />
    </AccessContext.Provider>
  );
}

render(<Console />, document.getElementById('console') ?? document.body);
