/** The console's entry point. It finds out who the user is, and shows the sign-in form or the views. */
import { render } from 'preact';
import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import type { SelfBody } from '../api/auth-schemas.ts';
import { errorCode } from './api/http.ts';
import { AccessContext, accessOf } from './session/access.ts';
import { SignIn, type SignInProps } from './session/sign-in.tsx';
import { onSignOutElsewhere, wasSignedOut } from './session/sign-outs.ts';
import { endSession, guardSession, takeRefusal } from './session/token.ts';
import { Shell } from './shell.tsx';
import { ErrorNote } from './ui/parts.tsx';
import { usePoll } from './ui/use-poll.ts';

/** How soon the console notices a change to the token's roles. */
const grantsIntervalMs = 10_000;

function Console({ wasRefused }: { readonly wasRefused: boolean }) {
  const [attempt, setAttempt] = useState(0);
  // The key discards the refusal that led to the sign-in form.
  return <Session key={attempt} wasRefused={wasRefused} onSignedIn={() => setAttempt(attempt + 1)} />;
}

function Session({ wasRefused, onSignedIn }: SignInProps) {
  const [needsToken, setNeedsToken] = useState(false);
  const self = usePoll<SelfBody>(needsToken ? undefined : '/v1/auth/self', { intervalMs: grantsIntervalMs });
  if (errorCode(self.error) === 'unauthenticated') setNeedsToken(true);
  const access = useMemo(() => self.data && accessOf(self.data), [self.data]);
  const tokenId = self.data?.id;
  useLayoutEffect(() => onSignOutElsewhere((id) => id === tokenId && endSession('signed-out')), [tokenId]);
  const hasEnded = typeof tokenId === 'string' && wasSignedOut(tokenId);
  useLayoutEffect(() => {
    if (hasEnded) endSession('signed-out');
  }, [hasEnded]);
  if (needsToken) return <SignIn wasRefused={wasRefused} onSignedIn={onSignedIn} />;
  if (self.data === undefined || access === undefined || hasEnded) {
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

const root = document.getElementById('console') ?? document.body;
guardSession(() =>
  render(
    <main class="sign-in">
      <h1 class="muted">Signed out</h1>
    </main>,
    root,
  ),
);
render(<Console wasRefused={takeRefusal()} />, root);
