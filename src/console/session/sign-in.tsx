import { useEffect, useRef, useState } from 'preact/hooks';
import { requestJson } from '../api/http.ts';
import { Button, ErrorNote, Field, Form, Logo, Note } from '../ui/parts.tsx';
import { useAction } from '../ui/use-action.ts';
import { startSession } from './token.ts';

export interface SignInProps {
  readonly wasRefused: boolean;
  readonly onSignedIn: () => void;
}

export function SignIn({ wasRefused, onSignedIn }: SignInProps) {
  const [text, setText] = useState('');
  const input = useRef<HTMLInputElement>(null);
  const action = useAction();
  useEffect(() => {
    document.title = 'Sign in · Flotilla';
    input.current?.focus();
  }, []);

  async function signIn(): Promise<void> {
    const token = text.trim();
    if (!/^flt_[\w-]{43}$/.test(token)) {
      throw new Error('Paste the whole token and nothing else: flt_ and 43 more characters.');
    }
    await requestJson('/v1/auth/self', { headers: { Authorization: `Bearer ${token}` } });
    startSession(token);
    onSignedIn();
  }

  return (
    <main class="sign-in">
      <p class="brand">
        <Logo /> Flotilla
      </p>
      <Form class="panel padded" onSubmit={() => action.run(signIn)}>
        <h1>Sign in</h1>
        <p class="muted">This cluster requires a token, such as the contents of admin.token. Only this tab keeps it.</p>
        {wasRefused && action.error === undefined && <Note tone="warn">Your token has expired or was revoked.</Note>}
        <Field label="Token" type="password" required placeholder="flt_…" value={text} onText={setText} input={input} />
        {!isSecureContext && (
          <label class="check warn">
            <input type="checkbox" required /> Send it although this connection is not encrypted
          </label>
        )}
        <ErrorNote error={action.error} />
        <Button type="submit" kind="primary" busy={action.busy}>
          Sign in
        </Button>
      </Form>
    </main>
  );
}
